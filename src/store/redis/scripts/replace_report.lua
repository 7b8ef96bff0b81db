-- Replaces the report of a batch if that is still `before`; see ReportStore::replace_report().
-- KEYS:
--   1  the report's key
-- Replies:
--   1 or 0  whether the report was `before`
if (redis.call('GET', KEYS[1]) or '') ~= Arg.before then return 0 end
if Arg.after == '' then redis.call('DEL', KEYS[1]) else redis.call('SET', KEYS[1], Arg.after, 'PX', Arg.life) end
return 1
