-- The fast path of release.lua, with the same arguments, replies and effect. It handles the usual case: our
-- own exclusive hold, without --min-hold, which nobody has joined or has asked to stop. The first
-- waiter, if there is one, must want the lock exclusively and be listening. `break` leaves every other case
-- to release.lua, before anything is written.
local token = Arg.token
if not STATS or Arg.whose ~= Whose.own or Arg.is_item ~= Arg.is_quiet or Arg.min_hold ~= '0' then break end
if Arg.if_gone ~= IfGone.report and Arg.if_gone ~= IfGone.reclaim then break end
if Arg.event == '' or Arg.event == 'lost' then break end
local others = redis.call('EXISTS', QUEUE, REQUESTS, READERS, SLOTS, JOINED)
if others > 1 or redis.pcall('GET', K) ~= token then break end
local since, fence, state, details = string.match(redis.call('HGET', HOLDERS, token) or '', '^(%d+) (%d+) exclusive 0 (%d) (.*)')
if state ~= HoldState.run and state ~= HoldState.script then break end
-- The keys of the log and the statistics need only exist: the next acquisition renews their expiry.
if fence == '0' or redis.pcall('EXISTS', EVENTS, GROUPS, STATS) ~= 3 then break end

if others == 0 then
  redis.call('DEL', K, HOLDERS)
  redis.pcall('ZREM', INDEX, K)
else
  local first = redis.call('ZRANGE', QUEUE, '0', '0')[1]
  local entry = first and redis.call('HGET', WAITERS, first) or ''
  local alive_until, ttl, polls = string.match(entry, '^(%d+) %d+ (%d+) (%d) exclusive ')
  if polls ~= Flag.no or tonumber(alive_until) <= now or tonumber(ttl) < TURN then break end
  -- listens() will not do here, because it also returns true if we may not run PUBSUB.
  if redis.pcall('PUBSUB', 'NUMSUB', channel_of(first))[2] ~= 1 then break end
  redis.call('DEL', K, HOLDERS)
  -- Grant the lock to the first waiter, as hand_over() in queue.lua does.
  call_waiters(1, TURN)
  if tell(first, 'grant') then
    redis.call('SET', K, first, 'PX', text(TURN))
    redis.call('ZREM', QUEUE, first)
  end
end
if Arg.mark ~= '' then redis.call('SET', ONCE, Arg.mark, 'PX', Arg.mark_life) end
if Arg.if_gone == IfGone.reclaim then redis.call('SET', FENCE, text(fence + 1), 'PX', Keep.fence_ms) end
local id, held, result = string.sub(token, 1, 12), math.max(now - since, 0), Arg.result
local held_text = text(held)
if Arg.is_quiet == Flag.no then
  redis.pcall('XADD', EVENTS, 'MAXLEN', '~', Keep.events, '*', 'event', 'released', 'key', K, 'id', id,
              'mode', 'exclusive', 'details', details, 'fence', fence, 'reason', Arg.reason, 'held', held_text)
end
redis.pcall('HINCRBY', STATS, 'released', '1')
count_time(STATS, 'h', held, held_text)
if result ~= '' then
  redis.pcall('HINCRBY', STATS, result, '1')
  redis.pcall('HSET', STATS, result == 'failed' and 'last_failure' or 'last_success', text(now))
end
local field = 'open ' .. id .. ' ' .. K
if redis.pcall('HDEL', STATS, field) == 0 then redis.pcall('HDEL', OTHER_STATS, field) end
local untidy = write_job(Arg.job, now, 'released', held_text, result)
return untidy and {'done', '', '', untidy} or {'done'}
