"""The planted bugs, and plots for the histories that need more coincidences than chance gives."""

#: X ends up out, alone with a failed write.
GHOST = "X.cut X.commit X.out"
RETURN = "X.heal X.come_back"
#: Y misses an acknowledged write.
MISSED = "commit Y.cut X.commit Y.heal"
#: {name: words of `Run.act`}. `|` separates alternatives, and `?` loses half of the messages.
PLOTS = {
    "missed": f"{MISSED} {GHOST} collect|switch {RETURN}",
    "second-loss": f"{MISSED} {GHOST} collect|switch|delete create Z.lose {RETURN} refill",
    "earlier-change": f"{MISSED} switch|delete idle create X.cut X.out Z.lose {RETURN} refill",
    "promise": f"Y.cut Y.commit Z.commit@store X.cut Y.heal X.out Z.cut {RETURN} X.read",
    "hint": "Z.cut Z.commit Y.commit? Z.heal F.cut F.out Y.lose refill read F.heal F.come_back F.repair",
    "early-hint": "X.commit? X.cut X.out switch Y.commit F.repair",
    "slow-clock": f"commit X.cut X.out switch X.commit {RETURN}",
    "late-copy": f"{GHOST} collect X.repair {RETURN} learn learn",
    "slow-job": f"{GHOST} collect@drop|switch@finish|delete@finish {RETURN} idle idle idle create",
    "slow-return": f"{GHOST} {RETURN}@begin|X.come_back@end X.read switch|delete idle create X.commit",
    "slow-commit": "X.cut X.out switch X.commit@commit X.heal X.learn",
    "slow-review": f"{GHOST} {RETURN}@end X.out|idle collect",
    "rollback": f"{GHOST} X.snapshot collect {RETURN} X.roll_back refill@judge "
    "Z.cut Y.commit@store Z.heal idle refill idle",
    "weak": f"X.commit? {GHOST} collect|switch|delete {RETURN}",
    "weak-replaced": f"Z.cut X.commit X.cut Y.commit Z.heal X.out collect Y.cut {RETURN}",
}
#: {planted bug: the plot in which to look for it; empty for none}. `+` joins rules that cover for each other.
PLANTS = {
    "no-fence": "",
    "take-writes-from-out": "slow-commit",
    "take-copies-from-away": "",
    "read-from-returning": "",
    "limits-ignore-returning": "",
    "floor-by-clocks-alone": "early-hint",
    "collect-without-repair": "second-loss",
    "switch-without-repair": "second-loss",
    "delete-while-returning": "slow-return",
    "drop-claimed": "slow-job",
    "reap-while-away": "",
    "refill-skips-out-owner": "",
    "expire-weak-references": "weak",
    "switch-weak-bucket": "weak",
    "delete-weak-bucket": "weak",
    "no-returning": "slow-review",
    "returning-is-not-required": "",
    "keep-caches": "",
    "drop-caches-early": "slow-return",
    "keep-commits": "",
    "no-review": "",
    "ignore-promises": "promise",
    "judge-marked-bucket": "slow-job",
    "no-bucket-veto": "slow-job",
    "bucket-veto-without-skew": "weak",
    "veto-tombstones": "earlier-change",
    "no-history-veto": "",
    "history-veto-by-floor": "slow-clock",
    "history-veto-near-floor": "earlier-change",
    "no-hint-veto": "hint",
    "no-chunk-veto": "",
    "no-chunk-veto-if-weak": "weak-replaced",
    "replace-from-one-owner+collect-without-repair": "missed",
    "excuse-nobody": "second-loss",
    "withdraw-without-comparing": "rollback",
    "in-before-copies-arrive": "late-copy",
    "in-after-out-again": "slow-review",
    "no-review-after-rollback": "rollback",
}
#: Rules without which no history has broken a guarantee.
SPARE = ("tell-nobody", "copy-nothing", "review-without-quorum", "withdraw-without-read", "count-returning")
