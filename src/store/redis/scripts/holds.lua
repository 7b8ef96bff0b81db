-- Finds out who holds a lock, and ends holds by force or by expiry.
local sizes = {hash = 'HLEN', list = 'LLEN', set = 'SCARD', zset = 'ZCARD', stream = 'XLEN'}

-- Another program's value may be of any size, and that must not make reading the lock slow. As in lock_reader.cpp, a string is
-- read up to LONGEST bytes, and any other value only if it has at most MOST_ITEMS items and MOST_BYTES bytes.
local LONGEST, MOST_ITEMS, MOST_BYTES = 4096, 1000, 262144

-- Whether the user may run a command that locks can do without. We ask first, because refusals would fill the server's ACL LOG.
-- Also true if the server cannot be asked.
local function may_try(...)
  local asked, may = pcall(redis.acl_check_cmd, ...)
  return may or not asked
end

local function unless_error(answer) return type(answer) ~= 'table' and answer end

local function digest_of(start, size) return redis.sha1hex('string' .. size .. ':' .. string.sub(start, 1, LONGEST)) end

-- Describes the holder behind a string, which is the value of K or a token from READERS or SLOTS. The result never has a whole
-- token of klock's. Its items are:
--   1  source: 'held', 'cooldown', 'granted' or 'foreign'
--   2  the type of the key
--   3  the id of the hold, or the start of a foreign value
--   4  the digest of the value, which serves as the holder's fingerprint
--   5  the size of the value
--   6  now (ms); missing for 'foreign'
--   7  the entry in HOLDERS, or in WAITERS for 'granted'; missing for 'foreign'
local SOURCE, DIGEST, ENTRY = 1, 4, 7
local function describe_string(text_at_k)
  local id, size = id_of(text_at_k), #text_at_k == LONGEST and unless_error(redis.pcall('STRLEN', K)) or #text_at_k
  local digest = digest_of(text_at_k, size)
  local holder = holder_of(text_at_k)
  if holder then
    return {holder.state == HoldState.cooldown and 'cooldown' or 'held', 'string', id, digest, size, text(now), holder.entry}
  end
  local waiter = waiter_of(text_at_k)
  if waiter then return {'granted', 'string', id, digest, size, text(now), waiter.entry} end
  return {'foreign', 'string', string.sub(text_at_k, 1, 100), digest, size}
end

local function members()
  local tokens = redis.call('ZRANGE', READERS, '0', '-1')
  for _, token in ipairs(redis.call('ZRANGE', SLOTS, '0', '-1')) do tokens[#tokens + 1] = token end
  return tokens
end

-- Describes the holder, in the format of describe_string(). Of several holders it picks one, if possible not one in cooldown.
local function describe()
  if held == 'several' then
    local first = redis.call('ZRANGE', READERS, '0', '0')[1] or redis.call('ZRANGE', SLOTS, '0', '0')[1]
    local some = first and describe_string(first)
    if some and some[SOURCE] ~= 'cooldown' then return some end
    for _, token in ipairs(members()) do
      some = describe_string(token)
      if some[SOURCE] ~= 'cooldown' then break end
    end
    return some or describe_string(KeyValue.shared)
  end
  if kind == 'string' then return describe_string(value) end
  local size = sizes[kind] and redis.pcall(sizes[kind], K)
  if type(size) ~= 'number' then size = -1 end
  local is_small = size >= 0 and size <= MOST_ITEMS and
                   (unless_error(redis.pcall('MEMORY', 'USAGE', K, 'SAMPLES', '0')) or 0) <= MOST_BYTES
  return {'foreign', kind, '', redis.sha1hex(kind .. (is_small and unless_error(redis.pcall('DUMP', K)) or tostring(size))), size}
end

-- Returns the description and the token of the holder that has this digest, or nil if that holder has gone.
local function find_shown(digest)
  if held ~= 'several' then
    local shown = describe()
    if shown[DIGEST] == digest then return shown, value end
    return nil
  end
  local tokens = members()
  for _, token in ipairs(tokens) do
    if digest_of(token, #token) == digest then return describe_string(token), token end
  end
  -- K may be KeyValue.shared without any holder, if somebody has deleted READERS and SLOTS. Then K itself is what was shown.
  local shown = #tokens == 0 and describe()
  return shown and shown[DIGEST] == digest and shown or nil
end

-- Removes the hold of `token`, and its entries. Unless the lock has readers or slot holders, this deletes K,
-- whatever its type and value. The first write is a command that a server out of memory accepts.
local function evict(token)
  local place = token and held == 'several' and place_of(token)
  if place then
    take_out(token, place)
  elseif held ~= 'several' or #members() == 0 then
    if not value and kind ~= 'none' then redis.pcall('UNLINK', K) end  -- frees a large value in the background
    redis.call('DEL', K)
    kind, value, held = 'none', nil, 'none'
  end
  if token then
    redis.call('HDEL', HOLDERS, token)
    redis.call('HDEL', WAITERS, token)
  end
end

-- Logs the forced removal of the hold that `shown` describes. The end of a hold in cooldown is logged
-- already, so for such a hold only the request (who removed it, and why) is logged.
local function log_removal(shown, token, holder, request)
  if holder and holder.state == HoldState.cooldown then return log('forced', token, holder, {'request', request}) end
  if holder then return log_end('forced', token, holder, {'request', request}) end
  local details = shown[SOURCE] == 'granted' and shown[ENTRY] or ''
  log('forced', shown[DIGEST], {mode = 'exclusive', details = details}, {'request', request})
end

-- Whether the stop request comes from a release by token (StopRequest::released), and so is not forced.
local function is_release(request) return string.find(request, '"released":true', 1, true) end

-- Stores a stop request and notifies the holder. A holder that misses the message finds the request at its next renewal. `left`
-- is the time left of the holder's lease (ms).
local function put_request(token, request, left)
  -- A server that is out of memory refuses HSET as a script's first write, but accepts it after this HDEL.
  redis.call('HDEL', REQUESTS, id_of(token))
  redis.call('HSET', REQUESTS, id_of(token), request)
  extend(REQUESTS, math.max(60000, left))
  tell(token, 'stop')
end

-- Sends a stop request to the holder and to the runs that have joined its hold: a forced release ends them all.
local function order_stop(token, request, left)
  put_request(token, request, left)
  for _, joiner in ipairs(joiners_of(token)) do tell(joiner, 'stop') end
end

-- Tells force-release of a joined run whose lease has ended during a forced stop. See Event::unstopped in lease/event.hpp.
local function log_silent_joiner(member)
  local token = split_join(member)
  local request = token and redis.call('HGET', REQUESTS, id_of(token))
  local holder = request and not is_release(request) and holder_of(token)
  if not holder then return end
  local work = 'a run that had joined it has not answered, and its work may still run'
  log('stop_requested', token, {mode = holder.mode, details = '', fence = holder.fence},
      {'reason', 'incomplete stop: ' .. work, 'unstopped', work})
end

local function drop_expired(set)
  local expired = redis.call('ZRANGEBYSCORE', set, '-inf', text(now))
  for _, token in ipairs(expired) do
    local holder, ended = holder_of(token), tonumber(redis.call('ZSCORE', set, token))
    redis.call('ZREM', set, token)
    redis.call('HDEL', HOLDERS, token)
    log_end('expired', token, holder, nil, ended)
    if set == JOINED then log_silent_joiner(token) end
  end
end

local function look()
  kind, value = redis.call('TYPE', K)['ok'], nil
  if kind == 'string' then
    value = may_try('GETRANGE', K, '0', '0') and unless_error(redis.pcall('GETRANGE', K, '0', text(LONGEST - 1))) or
            redis.call('GET', K)
  end
  held = kind == 'none' and 'none' or 'one'
  if redis.call('EXISTS', READERS, SLOTS, JOINED) > 0 then
    drop_expired(READERS)
    drop_expired(SLOTS)
    drop_expired(JOINED)
    joined = redis.call('EXISTS', JOINED) > 0
    -- Somebody may have deleted K, but the holders in READERS and SLOTS still count.
    if kind == 'none' and redis.call('EXISTS', READERS, SLOTS) > 0 then held = 'several' end
  end
  if value == KeyValue.shared then held = 'several' end
end

-- Builds the script's reply. On a Cluster the reply also carries the updates for notes.lua: see keys.lua.
local function with_notes(answer)
  if not notes then return answer end
  return {#notes > 0 and cmsgpack.pack(notes) or '', answer}
end

look()

-- Returns the last fence, or 0 if there is none. Returns 0 and true if the last fence has reached
-- k_fence_limit (lease/hold.hpp).
local function last_fence()
  local last = tonumber(redis.call('GET', FENCE) or '0') or 0
  if last < 9007199254740990 then return last end
  return 0, true
end
