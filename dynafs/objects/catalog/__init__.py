"""Which buckets, files and access keys are there?

Problem: no node has a list of everything, and a listing must neither miss a confirmed file nor show a deleted one.

Rule: buckets and access keys are records like those of files, in buckets of their own (`buckets`, `access_keys`); every
node remembers them for a while. A listing asks each node for its share of the rows and decides about each name by a
quorum of its owners (`listing`, `row_pages`, `page_shares`). What can change about a bucket is in its record, too
(`bucket_settings`); what everyone may do in it is a grant of the anonymous key (`public_access`). The size of a bucket
is added up from counts that nodes keep (`usage`), and limited by a quota (`quotas`).
Only so many pages are built at a time (`listing_slots`).

Map:

- Buckets: `buckets`, `bucket_writes`, `bucket_deletion`, `bucket_quorums`, `tolerance`
- Their settings: `bucket_settings`, `versioning`, `commit_modes`, `rule_dates`, `notifications`, `blocked_encryption`
- Their sizes: `usage`, `upload_usage`, `quotas`
- Access to them: `bucket_access`, `public_access`, `acls`, `file_acls`, `policies`, `policy_support`
- Access keys: `access_keys`, `key_records`, `key_changes`, `lockouts`, `effective_keys`, `roles`, `sessions`,
  `logouts`, `links`
- Listings: `listing`, `listing_draft`, `listing_slots`, `row_pages`, `page_round`, `page_shares`, `nominations`
- History: `versions`, `aliases`
- The cluster's records: `keyring`, `targets`
- Shared: `expiring_cache`, `cache_drops`, `all_members`, `upgrade_gate`

Tested against a model of random files, deletes and silent nodes, and through HTTP.
"""
