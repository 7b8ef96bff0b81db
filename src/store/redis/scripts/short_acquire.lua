-- The fast path of acquire.lua, with the same arguments, replies and effect. On Redis 7.0 or later it handles
-- the usual case: an exclusive claim without a mark, for a lock that is free and has no waiters, or that was
-- granted to us. `break` leaves every other case to acquire.lua, with nothing changed.
local token, ttl, how, details, state = Arg.token, Arg.ttl, Arg.how, Arg.details, Arg.state
local may = redis.acl_check_cmd  -- since Redis 7.0
if not may or not STATS or how == How.vote or Arg.mode ~= 'exclusive' or Arg.revoked ~= '' then break end
if ONCE ~= K and redis.call('EXISTS', ONCE) > 0 then break end

local since
if how == How.claim then
  if redis.pcall('GET', K) ~= token or redis.call('EXISTS', HOLDERS, READERS, SLOTS, JOINED, PAUSE) > 0 then break end
  since = string.match(redis.call('HGET', WAITERS, token) or '', '^%d+ (%d+) ')
  if not since then break end
elseif Arg.was_queued == Flag.yes or redis.call('EXISTS', K, HOLDERS, WAITERS, QUEUE, READERS, SLOTS, JOINED, PAUSE) > 0 then
  break
end
-- Leave the attempt to acquire.lua if the details must be shortened (open.lua) or the statistics need their
-- upkeep. Unlike is_kept_up() in log.lua, this tests only the expiry of STATS; short_release.lua tests that
-- the keys of the log and the statistics exist.
if #details > LONG_DETAILS or (tonumber(redis.pcall('PTTL', STATS)) or 0) <= fresh then break end

-- Check the rights that the hold and its release need, because a missing right has to show before the job runs. Check the
-- server's role too, because a writable replica must give no locks.
local id = string.sub(token, 1, 12)
if not is_fit then
  local asked, fit = pcall(function()
    return may('GET', K) and may('HSET', K, '', '') and may('PEXPIRE', K, '') and may('DEL', K) and may('TYPE', K) and
           may('HGET', K, '') and may('HDEL', K, '') and may('ZREM', K, '') and may('ZRANGE', K, '', '') and
           may('PUBLISH', channel_of(token), '') and
           (not may('INFO') or string.find(redis.pcall('INFO', 'replication'), 'role:master', 1, true))
  end)
  if not asked or not fit or refusal_for_eviction() then break end
  is_fit = true
end
-- This is the first write, which a server refuses if it is out of memory or not in charge. The new fence is
-- the clock's time. If that is not greater than the last fence, the write is undone.
local fence = text(now_us)
local last = redis.pcall('SET', FENCE, fence, 'PX', Keep.fence_ms, 'GET')
if type(last) == 'table' then break end
if last and (tonumber(last) or now_us) >= now_us then
  redis.call('SET', FENCE, last, 'KEEPTTL')
  break
end

redis.call('SET', K, token, 'PX', ttl)
local began = string.sub(fence, 1, -4)
local entry = began .. ' ' .. fence .. ' exclusive 0 ' .. state .. ' ' .. details
redis.call('HSET', HOLDERS, token, entry)
redis.call('PEXPIRE', HOLDERS, text(ttl + after))
if since then
  redis.call('ZREM', QUEUE, token)
  redis.call('HDEL', WAITERS, token)
end
local waited = since and now - since or 0
-- The same as write_index() in base.lua, but with options of Redis 7.0. PEXPIRE NX succeeds only if the index is new.
local ends_at = text(now + ttl)
local added = redis.pcall('ZADD', INDEX, 'GT', ends_at, K)
if type(added) == 'number' and redis.pcall('PEXPIRE', INDEX, ttl, 'NX') == 0 then
  if added == 1 then redis.pcall('ZREMRANGEBYSCORE', INDEX, '-inf', text(now - 1)) end
  redis.pcall('PEXPIRE', INDEX, ttl, 'GT')
end
local waited_text = since and text(waited) or '0'
if Arg.is_item == Flag.no and
   not redis.pcall('XADD', EVENTS, 'NOMKSTREAM', 'MAXLEN', '~', Keep.events, '*', 'event', 'acquired', 'key', K, 'id', id,
                   'mode', 'exclusive', 'details', details, 'fence', fence, 'waited', waited_text, 'ttl', ttl) then
  redis.pcall('XADD', EVENTS, '*', 'event', 'acquired', 'key', K, 'id', id,
              'mode', 'exclusive', 'details', details, 'fence', fence, 'waited', waited_text, 'ttl', ttl)
  redis.pcall('PEXPIRE', EVENTS, month)
end
if redis.pcall('HINCRBY', STATS, 'acquired', '1') == 2 and redis.pcall('EXISTS', GROUPS) == 1 then
  redis.pcall('ZADD', GROUPS, began .. '.5', STATS)
end
redis.pcall('HSET', STATS, state == HoldState.detached and 'uttl' or 'ttl', ttl,
            'open ' .. id .. ' ' .. K, ends_at .. ' ' .. entry)
count_time(STATS, 'w', waited, waited_text)
write_job(Arg.job, now, 'acquired', '', '')
return {'held', fence}
