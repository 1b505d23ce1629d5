"""How long routine work makes a writer wait, in kvorum and in etcd.

    python -m bench.pauses [--builds OLD NEW] [--rounds 3] [--keys 200000] [--seconds 200]
                           [--data-dirs A B C] [--no-etcd] [--output FILE]

Three nodes hold values of 2 KiB, which one client overwrites at 6 MB/s, so that each node saves
snapshots. Then ``etcdctl`` saves three backups on another file system. All the while, a second
client writes a small key every 20 ms (:mod:`.load`). Both use the leader's etcd API.

Each wait above 100 ms is printed beside what kvorum's nodes were doing at that time
(:mod:`.probe`): snapshots, slow file calls, garbage collections and stalls of the event loop.

``OLD`` and ``NEW`` are directories that contain the package ``kvorum``, such as the result of
``make compiled-package COMPILE_LEVEL=3 COMPILED_DIR=…``. Each run has a new cluster, and the order
of the systems is reversed in every other round.
"""
