"""What the repair jobs share: comparing, transferring and verifying the data of other replica nodes."""
