-- Returns an error reply if the server has evicted keys and may go on doing so. A lock or a mark may then be missing, so
-- no new work may start. Returns nil if the server does not tell.
local function refusal_for_eviction()
  if Arg.allows_eviction == Flag.yes then return nil end
  local asked, may = pcall(redis.acl_check_cmd, 'INFO')
  local stats = (may or not asked) and redis.pcall('INFO', 'stats')
  if type(stats) ~= 'string' or string.find(stats, '\nevicted_keys:0', 1, true) then return nil end
  local memory = string.find(stats, '\nevicted_keys:', 1, true) and redis.pcall('INFO', 'memory')
  local policy = type(memory) == 'string' and string.match(memory, '\nmaxmemory_policy:(%S+)')
  if policy and policy ~= 'noeviction' and not string.find(memory, '\nmaxmemory:0', 1, true) then return redis.error_reply('EVICTING keys') end
  return nil
end
