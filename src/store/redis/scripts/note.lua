-- Logs an event that no other script logs: one that happened while the store was unreachable, or one that the client of a
-- Redlock reports.
-- ARGV:
--   1  the id of the claim
--   2  the name of the event
--   3  mode
--   4  details (JSON)
--   5  the reason; for the event stop_requested, the stop request (JSON)
--   6  optional: how long the claim has waited (ms)
-- Reply:
--   {'done'}
local facts = {ARGV[2] == 'stop_requested' and 'request' or 'reason', ARGV[5]}
if ARGV[6] then facts = {'waited', ARGV[6], 'reason', ARGV[5]} end
log(ARGV[2], ARGV[1], {mode = ARGV[3], details = ARGV[4]}, facts)
return {'done'}
