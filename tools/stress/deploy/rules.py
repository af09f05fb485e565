"""Every alert, with its real delay, fires for a faulty series and not for a healthy one."""

import json
from pathlib import Path
from typing import NamedTuple

from tools.stress.deploy.processes import CONFIGS, run


class Case(NamedTuple):
    """healthy, faulty: values of the series in promtool's notation, one per minute. others: {series: values}."""

    series: str
    healthy: str
    faulty: str
    minutes: int = 20
    others: dict[str, str] | None = None


ZERO, ONE, RISING, ONCE = "0+0x1500", "1+0x1500", "0+1x1500", "0+0x12 1+0x1500"
CASES = {
    "DynafsClusterUnavailable": Case("dynafs_ready", ONE, ZERO, others={'dynafs_ready{instance="b"}': ZERO}),
    "DynafsNodeDown": Case('up{job="storage/dynafs"}', "1+0x17 0 0 0", ZERO, others={'up{job="other"}': ZERO}),
    "DynafsMetricsMissing": Case("dynafs_ready", ONE, "1 stale"),
    "DynafsMemberUnreachable": Case("dynafs_member_up", ONE, ZERO, others={'dynafs_member_up{instance="b"}': ONE}),
    "DynafsNodeNotReady": Case("dynafs_ready", ONE, ZERO),
    "DynafsNodeRestarting": Case("dynafs_start_unix_seconds", ONCE, RISING),
    "DynafsQuorumLost": Case("dynafs_quorum_lost_total", ONCE, RISING),
    "DynafsRequestsFailing": Case(
        'dynafs_http_requests_total{status="503"}', RISING, "0+10x20",
        others={'dynafs_http_requests_total{status="501"}': "0+100x20", "dynafs_ready": ONE},
    ),
    "DynafsDiskFilling": Case(
        'dynafs_disk_bytes{what="free"}', "21+0x20", "19+0x20", others={'dynafs_disk_bytes{what="total"}': "100+0x20"}
    ),
    "DynafsDiskFull": Case("dynafs_disk_watermark", ONE, "2+0x20"),
    "DynafsDiskProblem": Case("dynafs_disk_problem", ZERO, ONE),
    "DynafsCorruptionFound": Case("dynafs_chunks_quarantined_total", ONE, ONCE),
    "DynafsCorruptionNotRepaired": Case("dynafs_damaged_chunks", ONCE, ONE, 61),
    "DynafsCodedDataAtRisk": Case("dynafs_slots_unreachable", ONE, "2+0x30", 16),
    "DynafsFragmentsRefilling": Case("dynafs_fragments_refilling", ZERO, ONE, 16),
    "DynafsConversionStalled": Case("dynafs_conversion_left_bytes", "9e9-1e6x400", "9e9+0x400", 370),
    "DynafsRingChangeSlow": Case("dynafs_ring_changing", ONCE, ONE, 1441),
    "DynafsJobFailing": Case("dynafs_job_failures_total", ONCE, "0 1+0x360 2+0x360", 500),
    "DynafsInternalError": Case("dynafs_internal_errors_total", ONE, ONCE),
    "DynafsClockSkew": Case("dynafs_clock_unix_seconds", "2+60x20", "-20+60x20"),
    "DynafsCertificateExpiring": Case("dynafs_http_certificate_expiry_unix_seconds", ZERO, "86400+0x61", 61),
    "DynafsAuditLogIncomplete": Case("dynafs_audit_lines_lost_total", ONE, ONCE),
    "DynafsEventsWaiting": Case("dynafs_events_oldest_seconds", ONE, "0+60x20"),
    "DynafsEventsDropped": Case("dynafs_events_dropped_total", ONE, ONCE),
    "DynafsDegraded": Case(
        'dynafs_verdict{verdict="degraded"}', "1+0x10 0+0x10", ONE, others={'dynafs_verdict{verdict="warning"}': ONE}
    ),
    "DynafsNeedsAttention": Case(
        'dynafs_verdict{verdict="warning"}', ONCE, ONE, 61, others={'dynafs_verdict{verdict="healthy"}': ONE}
    ),
    "DynafsStatusNotDelivered": Case(
        'dynafs_status_messages_total{result="failed"}', ONCE, RISING,
        others={'dynafs_status_messages_total{result="delivered"}': RISING},
    ),
    "DynafsQuotaNearlyFull": Case(
        'dynafs_bucket_quota_used_ratio{bucket="a"}', "0.89+0x20", "0.9+0x20",
        others={'dynafs_bucket_quota_used_ratio{bucket="a",instance="b"}': "0.89+0x20"},
    ),
}  # fmt: skip


def _test(alert: str, case: Case, *, fires: bool) -> dict[str, object]:
    series = {case.series: case.faulty if fires else case.healthy, **(case.others or {})}
    expectation = {
        "expr": f'count(ALERTS{{alertname="{alert}", alertstate="firing"}})',
        "eval_time": f"{case.minutes}m",
        "exp_samples": [{"labels": "{}", "value": 1}] if fires else [],
    }
    return {
        "interval": "1m",
        "input_series": [{"series": name, "values": values} for name, values in series.items()],
        "promql_expr_test": [expectation],
    }


def check(work: Path) -> None:
    """Run the cases with promtool."""
    rules = CONFIGS / "monitoring/alerts.yaml"
    tests = [_test(alert, case, fires=fires) for alert, case in CASES.items() for fires in (False, True)]
    (work / "tests.json").write_text(json.dumps({"rule_files": [str(rules)], "tests": tests}))
    run("promtool", "check", "rules", rules)
    run("promtool", "test", "rules", work / "tests.json")
    print(f"{len(CASES)} alerts fire for a fault and not without it")
