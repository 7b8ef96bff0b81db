-- Logs an event that no other script logs: one that happened while the store was unreachable, or one that the client of a
-- Redlock reports.
-- Reply:
--   {'done'}
local facts = Arg.event == 'stop_requested' and {'request', Arg.reason, 'unstopped', Arg.unstopped} or {'reason', Arg.reason}
if Arg.waited ~= '' then facts = {'waited', Arg.waited, 'reason', Arg.reason} end
log(Arg.event, Arg.id, {mode = Arg.mode, details = Arg.details}, facts)
return {'done'}
