"""The size of a partition is estimated only from members that have partitions."""

from dynafs.admin.ring_changes.data_sizes import partition_size
from dynafs.admin.ring_changes.room import shortages
from dynafs.admin.survey.node_status import NodeReport
from dynafs.core.ring import Member, place
from dynafs.core.ring.absence import plan_vacating
from dynafs.core.ring.transition import RingState
from dynafs.core.wire.messages.ring import ChunkForms, CodingStatus, DiskSpace, DiskStatus, NodeStatus

MIB = 1 << 20
RING = place(tuple(Member(name, name) for name in "abcd"), 256, 3)
WITHOUT_A = plan_vacating(RingState.first(RING), {"a"}).after


def report(stored_mib, forms=None, **status):
    disk = DiskStatus(space=DiskSpace(2048 * MIB, 1024 * MIB, 1024 * MIB, ""), forms=forms)
    return NodeReport(NodeStatus(0, 0, stored_mib * MIB, 0, is_whole=True, disk=disk, **status))


def test_vacated_member_gets_its_share_back_although_only_it_has_counted_its_data():
    reports = {"a": report(192, ChunkForms()), **dict.fromkeys("bcd", report(256))}
    assert shortages(plan_vacating(RingState.first(WITHOUT_A), set()), reports) == []
    assert partition_size(WITHOUT_A, reports).copy_bytes == MIB


def test_old_replicas_of_a_vacated_member_add_nothing():
    reports = dict.fromkeys("abcd", report(256, ChunkForms()))
    assert partition_size(WITHOUT_A, reports).copy_bytes == MIB


def test_store_without_an_intact_member_is_not_taken_for_empty():
    reports = dict.fromkeys("abcd", report(192, coding=CodingStatus(is_refilling=True)))
    assert partition_size(RING, reports).copy_bytes == MIB
