
-- Two sites -------------------------------------------------------------------------------------------------------------
-- The installer appends this part to pgha.lua if the cluster has another site.

local function is_local(name)
    return servers_of("replicas")[name] ~= nil
end

-- No lease spans the sites. When a partition heals, the primary of a superseded site passes its checks until it learns of the
-- promotion. So clients move to the other site only after their current primary has stopped serving.
local promote_within_site = promote
promote = function(name, servers)
    if primary and is_local(name) ~= is_local(primary) and inspect(servers[primary]) == "UP" then
        servers[name]:check_force_down()
        seen.primary[name] = "DOWN"
    else
        promote_within_site(name, servers)
    end
end
