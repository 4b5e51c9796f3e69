-- Managed by pgha-install: changes made here are undone by its next run.

local INTERVAL = 50 -- ms

-- A former primary that is cut off from the cluster, and not from here, takes itself for the primary until its lease is over: in seconds.
local LEASE = 20

-- What its last check has come to, where its agent has answered that this is not the primary: with 503, or with 404.
local REFUSALS = { L7STS = true, L7OKC = true }

local function state(server)
    return server:get_stats()["status"]:match("^%u+")
end

-- A client that comes while there is no primary waits for it, for so many seconds at most.
core.register_action("await_primary", { "tcp-req" }, function(txn, patience)
    local over = core.now().sec + tonumber(patience)
    while txn.f:nbsrv("primary") == 0 and core.now().sec < over do
        core.msleep(INTERVAL // 5)
    end
end, 1)

-- A new primary ends what clients have with the former one. The host of that may be lost, and end nothing itself; its own checks find that
-- out seconds later.
core.register_task(function()
    local servers = core.backends["primary"].servers
    local up, former, primary = {}, {}, nil
    while true do
        for name, server in pairs(servers) do
            local now = state(server) == "UP"
            -- One that knows of its end may become the primary again.
            if not now and REFUSALS[server:get_stats()["check_status"]:match("%w+$")] then
                former[name] = nil
            end
            if now and up[name] == false then
                local since = former[name]
                local succeeded = since and core.now().sec - since < LEASE
                if succeeded and primary ~= name and primary and state(servers[primary]) == "UP" then
                    server:check_force_down()
                    now = false
                else
                    primary = name
                    for other, its in pairs(servers) do
                        if other ~= name then
                            former[other] = core.now().sec
                            -- One that takes no new clients may have some yet.
                            if state(its) ~= "DOWN" then
                                -- By `on-marked-down` its sessions end.
                                its:check_force_down()
                                up[other] = false
                            end
                        end
                    end
                end
            end
            up[name] = now
        end
        core.msleep(INTERVAL)
    end
end)
