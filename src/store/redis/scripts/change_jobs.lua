-- On its own. Changes records of jobs; see JobChange in lease/jobs/job_record.hpp.
-- ARGV: the life of the key (ms), the lines to append, and then the name, `before` and `after` of each change.
local JOBS = KEYS[1]
for i = 3, #ARGV, 3 do
  local name, before = ARGV[i], ARGV[i + 1]
  local record = redis.call('HGET', JOBS, name) or ''
  if string.sub(record, 1, #before) == before then
    record = ARGV[i + 2] .. string.sub(record, #before + 1) .. ARGV[2]
    if record == '' then redis.call('HDEL', JOBS, name) else redis.call('HSET', JOBS, name, record) end
  end
end
redis.call('PEXPIRE', JOBS, ARGV[1])
return {'done'}
