"""Does a client feel it when one node fails without dying?

Clients send requests of every kind (`requests`) through the healthy nodes while one node freezes, stutters, is slow or
hangs on its disk (`faults`). The checker `prompt` requires that each succeeds within a bound of virtual time.
"""
