-- Makes many calls of one script, which is call_script(), and replies with a list of their replies. A call that raises an error
-- has a nil there. What the calls have in common is sent only once (client/merged_calls.hpp):
--   keys       the own keys of each call, and then those that all share
--   arguments  the number of calls; how many own keys and how many arguments each has; the common start of each argument;
--              and then, for each argument that differs: its position, its common end, and the middle part of each call
local all = Arg.all
local count, own, width = tonumber(all[1]), tonumber(all[2]), tonumber(all[3])
local keys, arguments, replies = {unpack(KEYS, (count - 1) * own + 1)}, {unpack(all, 4, 3 + width)}, {}
for call = 1, count do
  for i = 1, own do keys[i] = KEYS[(call - 1) * own + i] end
  for at = 4 + width, #all, 2 + count do
    local position = tonumber(all[at])
    arguments[position] = all[3 + position] .. all[at + 1 + call] .. all[at + 1]
  end
  local has_ended, reply = pcall(call_script, keys, arguments)
  replies[call] = has_ended and reply or false
end
return replies
