"""Many Raft groups instead of one, simulated: what a larger kvorum would be and cost.

Each range of keys has a group of its own, which runs the consensus core of :mod:`kvorum.raft`; a
directory group knows which group holds which range. docs/internals/scaling.md describes the design.

    ranges, directory, machines     what groups replicate: keys with their borders, and the map
    replica, host, network          a group's member, a node with many of them, their messages
    placement, keeper               what ought to change, and how it is carried out
    clients, witness                who writes, and what must hold at every step
    world                           all of it, in turns of 10 ms
    measure, trial                  a story with figures; stories with faults by chance
"""
