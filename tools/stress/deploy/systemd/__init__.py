"""The units and their guide, on a host with systemd as PID 1."""
