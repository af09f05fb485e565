"""How the cluster is: the verdict, and the status of the ring's members."""

import asyncio

from aiohttp import web
from msgspec.structs import replace

from dynafs.admin.ring_changes.capacity import capacity_of
from dynafs.admin.ring_changes.code_status import code_status
from dynafs.admin.ring_changes.ring_report import has_voting_majority, member_statuses, unreadable_partitions
from dynafs.admin.status.bucket_problems import bucket_problems
from dynafs.admin.status.ring_problems import refusal_problem, ring_problems, room_problems
from dynafs.admin.survey.machine_report import machine_statuses
from dynafs.api.operating.ring import RingStatus
from dynafs.core.access.minio.inspection import check_sees_buckets
from dynafs.http.responses import json_response
from dynafs.http.routing.route import PlainCall
from dynafs.services import Services


class StatusRoutes:
    """Surveys all nodes."""

    def __init__(self, services: Services) -> None:
        self._services = services
        self._me = services.settings.node.name
        self._skew_ms_max = services.settings.cluster.max_clock_skew_ms

    async def verdict(self, _: PlainCall) -> web.StreamResponse:
        """Return whether the data is safe, and what to do next."""
        services = self._services
        status, rules = await asyncio.gather(services.verdict(with_space=True), services.lifecycle.waits.in_words())
        return json_response(replace(status, waiting_rules=rules))

    async def space(self, call: PlainCall) -> web.StreamResponse:
        """Return what takes the space of the data directories."""
        check_sees_buckets(call.access.key)
        return json_response(await self._services.space.report())

    async def members(self, _: PlainCall) -> web.StreamResponse:
        """Return the status of every member as it reports it, and the ring's problems."""
        services = self._services
        survey = await self._services.survey()
        view = survey.view
        reports = survey.reports
        can_serve = services.has_quorum(without=[node for node, one in reports.items() if not one.status.is_whole])
        can_serve = can_serve and not unreadable_partitions(view, reports)
        if (refusal := services.register.refusal) is not None:
            # From here, all others seem to be down.
            problems = [refusal_problem(refusal)]
        else:
            problems = ring_problems(survey, has_quorum=can_serve, clock_skew_ms_max=self._skew_ms_max)
            problems += room_problems([node for node, one in reports.items() if one.status.is_full], {})
        problems += services.own_problems()
        problems += await services.access_problems() if can_serve else []
        members = member_statuses(survey, services.cluster.round_trips_s())
        return json_response(
            RingStatus(
                self._me,
                view.version,
                view.state.step,
                view.state.ring.epoch,
                view.ring.epoch,
                view.partition_count,
                view.n,
                survey.hints.total(),
                services.newcomers.waiting,
                can_serve,
                [one.text for one in problems],
                members,
                services.trust.fingerprints,
                [str(change) for change in view.state.staged],
                capacity=capacity_of(view, reports),
                machines=machine_statuses(members, reports, survey.starting),
                waiting_machines=services.newcomers.waiting_machines,
                coding=code_status(view, reports),
                is_shut_out=refusal is not None,
                has_failing_buckets=any(bucket_problems(survey)),
                former=sorted(services.newcomers.former.intersection(services.newcomers.waiting)),
                can_cancel=view.state.can_cancel and has_voting_majority(view.state, reports),
            )
        )
