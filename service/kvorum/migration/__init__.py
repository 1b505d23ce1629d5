"""Live migration between etcd and kvorum. The `kvorum` command only parses options and prints.

``migrator`` has the algorithm, which works on any two stores. ``kvorum_store`` and
``etcd_store`` provide those. ``handover`` copies users and roles to etcd, and
``session`` connects these parts for one run.
"""
