-- The keys of a lock. A script touches only the keys in KEYS, which always come in this order:
--   K            the lock's key: the token of an exclusive holder, or KeyValue.shared
--   HOLDERS      hash: an entry for each holder's token, see holder_of()
--   WAITERS      hash: an entry for each waiter's token, see waiter_of()
--   QUEUE        sorted set: the waiters' tokens, by their number in the queue
--   FENCE        the last fence
--   REQUESTS     hash: stop requests, by the id of the hold; see also revoke_releases()
--   READERS      sorted set: the tokens of shared holds, by the end of their lease
--   SLOTS        sorted set: the same for holds with --slots
--   JOINED       sorted set: the runs that have joined a hold
--   ONCE         the mark of --once, or K again if the claim has no mark
--   PAUSE        the mark of `klock pause`
--   INDEX, EVENTS, GROUPS, STATS, OTHER_STATS, JOBS
--                the index, the log, the statistics and the jobs, which all locks of a prefix share. The client leaves
--                these keys out if its Redis user may not use them.
-- If a Cluster has those shared keys in another slot, the client sends K in place of INDEX. The script
-- then collects its updates for those keys in `notes`, and replies {packed updates ('': none), its own
-- reply}. The client passes the updates to notes.lua.
local K, HOLDERS, WAITERS, QUEUE, FENCE, REQUESTS, READERS, SLOTS, JOINED, ONCE, PAUSE = unpack(KEYS, 1, 11)
INDEX, EVENTS, GROUPS, STATS, OTHER_STATS, JOBS = unpack(KEYS, 12)
