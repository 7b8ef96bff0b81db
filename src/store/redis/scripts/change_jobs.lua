-- Changes records of jobs; see JobChange in jobs/job_record.hpp.
local JOBS = KEYS[1]
for i = 1, #Arg.changes, 3 do
  local name, before, after = unpack(Arg.changes, i, i + 2)
  local record = redis.call('HGET', JOBS, name) or ''
  if string.sub(record, 1, #before) == before then
    record = after .. string.sub(record, #before + 1) .. Arg.lines
    if record == '' then redis.call('HDEL', JOBS, name) else redis.call('HSET', JOBS, name, record) end
  end
end
redis.call('PEXPIRE', JOBS, Arg.life)
return {'done'}
