"""What do operators look at, and what do they order?

Problem: an operator must see which node holds what, and must not be able to remove more nodes than the others can
spare.

Rule: counts come from reading the data itself (`census`, `copies`, `explain`). Each node reports its own status
(`node_status`). Before an order that affects a node is carried out, the remaining nodes are checked (`maintenance`).

Map:

- The survey of nodes: `node_status`, `node_health`, `node_reports`, `disk_status`, `machine_report`, `background`,
  `capacity`, `health_metrics`, `changes`.
- The verdict and its advice: `verdict`, `next_step`, `remedies`, `loop_advice`.
- Problems: `ring_problems`, `absence_problems`, `clock_problems`, `failure_problems`, `fork_problems`, `link_problems`,
  `bucket_problems`, `former_keys`, `overdue_jobs`, `past_losses`, `paused_expiry`, `rollback_report`.
- The census: `census`, `range_count`, `record_scans`, `copy_count`, `census_report`.
- One object, and lost ones: `copies`, `explain`, `chunk_survey`, `whereabouts`, `lost_objects`, `loss_watch`.
- The ring and its changes: `ring_report`, `ring_changes`, `plan_report`, `room`, `data_sizes`, `more_copies`,
  `code_plan`, `code_status`, `weights`, `ring_recovery`.
- Nodes that join: `join_tokens`, `newcomers`, `local_nodes`, `node_trust`.
- Nodes that stop or fail: `maintenance`, `restart_check`, `absences`, `rebuilds`, `timetable`, `date_confirmation`.
- Encryption: `encryption`, `master_keys`, `store_key_changes`, `unreadable_files`.
- Targets of events: `target_control`, `target_sealing`.

Tested with real nodes, and in the simulator against the contents of its disks.
"""
