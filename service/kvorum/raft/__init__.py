"""Raft without I/O: no clock, no randomness of its own, no network, no disk, no logging.

The same inputs in the same order always give the same outputs. Whoever drives the core calls in,
then does what ``ready()`` hands out, in this order::

    def turn(core, inbox, requests, peers, disk, machine):
        core.tick()  # time has passed
        for message in inbox:  # from other members
            core.step(message)
        for ticket, data in requests:  # from clients; a follower sends them to its leader
            core.propose(ticket, data)
        ready = core.ready()
        peers.send(ready.messages)  # may leave before the disk is done (§10.2.1)
        if ready.save is not None:
            disk.append(ready.save)  # term, vote and entries: written and synced
            core.advance(ready.save)  # votes and acknowledgements leave next time (§3.8)
        for entry in ready.committed:
            machine.apply(entry)

A node does the same while its disk works on the last save (``kvorum.node.driver``). Each rule
has its file: ``election``, ``replication`` (leader), ``following`` (follower), ``read_rounds``,
``reconfiguration``, ``transfer``, ``sending_snapshots``. Sections (§) refer to Ongaro's thesis
"Consensus: Bridging Theory and Practice".
"""
