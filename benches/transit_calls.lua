-- wrk's script, which sends the calls of a file in turn. Each line has a path and a body.
-- Its arguments are the file and the token.
local requests, sent = {}, 0

init = function(arguments)
  wrk.headers["X-Vault-Token"] = arguments[2]
  for line in io.lines(arguments[1]) do
    local path, body = line:match("(%S+) (.*)")
    requests[#requests + 1] = wrk.format("POST", path, nil, body)
  end
  -- A short run may not get through a long file, so each starts elsewhere.
  sent = os.time() * 7919
end

request = function()
  sent = sent + 1
  return requests[sent % #requests + 1]
end
