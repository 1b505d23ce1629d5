"""The Raft consensus algorithm as a deterministic state machine.

The package does no I/O: it has no clock, network, disk, logging or randomness of its own, so the
same inputs in the same order always produce the same outputs. Section numbers (§) refer to Diego
Ongaro's thesis, "Consensus: Bridging Theory and Practice".

The caller, known as the driver, passes ticks, messages and requests to a ``Core``. It then calls
``ready()`` and does the work that is returned, in this order::

    def run_once(core, inbox, requests, peers, disk, machine):
        core.tick()  # Advance the logical clock.
        for message in inbox:  # Messages from other members.
            core.step(message)
        for ticket, data in requests:  # Client writes. A follower forwards them to the leader.
            core.propose(ticket, data)
        ready = core.ready()
        peers.send(ready.messages)  # These need not wait for the disk (§10.2.1).
        if ready.save is not None:
            disk.append(ready.save)  # Write and fsync the term, the vote and the entries.
            core.advance(ready.save)  # Release the votes and acknowledgements that waited (§3.8).
        for entry in ready.committed:
            machine.apply(entry)

The real driver, ``kvorum.node.consensus.driver``, does not block on the disk: it keeps running this
loop while a save is in progress.

Start reading at ``core``. The rules of the algorithm are functions over one ``State``:

    core             the public interface, and the dispatch of messages by type and term (§3.3)
    election         Pre-Vote and RequestVote (§3.4, §9.6)
    replication      AppendEntries, the commit rule, installing a snapshot (§3.5, §3.6, §5.1)
    early_commit     committing on a follower, one round trip before the leader's notice
    late_voters      the votes and acknowledgements of initial voters that start late
    reconfiguration  membership changes on the leader (§4)
    compaction       discarding entries, and sending snapshots to followers (§5)
    read_only        linearizable reads with ReadIndex (§6.4)
    transfer         leadership transfer (§3.10)

The data structures are in ``state``, ``log``, ``progress``, ``messages``, ``membership`` and
``types``.
"""
