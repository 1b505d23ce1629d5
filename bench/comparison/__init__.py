"""The steps of ``make bench``, which measures kvorum beside etcd. ``plan`` lists them."""
