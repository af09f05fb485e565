-- For wrk: requests the paths in turn, and prints a line for each. Arguments: the method, then the paths.
-- It counts requests, because wrk would copy every body for a function that sees responses.

local method, paths, random
local count = 0

function init(arguments)
  method, paths, random = arguments[1], { unpack(arguments, 2) }, io.open("/dev/urandom")
end

function request()
  count = count + 1
  io.write("\n")
  io.flush()
  return wrk.format(method, paths[count % #paths + 1], nil, method == "PUT" and random:read(4096) or nil)
end
