# Arguments: PID CONFIG ACTION [ARGUMENT...]. Changes the local Patroni. Follows patroni-client.py.
import glob
import re
import time

MARK = " # pgha adopt"
pid, path, action, *arguments = sys.argv[1:]
config, request = connect(f"/proc/{pid}", path)

# These may be on Patroni's PYTHONPATH.
import yaml
from patroni.utils import parse_bool


def until(what, condition):
    """Patroni may be starting, and a PATCH can conflict with that of another host."""
    deadline, why = time.monotonic() + 120, ""
    while time.monotonic() < deadline:
        try:
            if condition():
                return
            why = "see `patronictl list`"
        except Exception as error:
            why = error
        time.sleep(0.3)
    sys.exit(f"timed out waiting for Patroni to {what}: {why}")


def set_pause(pause):
    # One write changes the pause and its mark, so an operator's pause is told from pgha's after any interruption.
    current = request("GET", "/config")
    if parse_bool(current.get("pause")) and not current.get("paused_by_pgha"):
        if not pause:
            return True
        patch = {"pause": True}
    else:
        patch = {"pause": pause or None, "paused_by_pgha": pause or None}
    # The request also wakes this member's loop.
    request("PATCH", "/config", patch)
    members = request("GET", "/cluster")["members"]
    is_known = any(it["name"] == config["name"] for it in members)
    return is_known and request("GET", "/patroni").get("pause", False) == pause


def has_leader():
    is_primary = request("GET", "/patroni").get("role") in ("primary", "master")
    leaders = [it["name"] for it in request("GET", "/cluster")["members"] if it["role"] == "leader"]
    return leaders and (leaders == [config["name"]]) == is_primary


def with_lines(rules, lines):
    return lines + [rule for rule in rules if not rule.endswith(MARK)]


def admit_in_dcs(slot, lines):
    current = request("GET", "/config")
    # Patroni reads only the first of these keys that has slots.
    key = next(filter(current.get, ("permanent_replication_slots", "permanent_slots")), "slots")
    patch = {key: {slot: {"type": "physical"}}}
    postgresql, ignored = current.get("postgresql") or {}, current.get("ignore_slots") or []
    if postgresql.get("pg_hba"):
        patch["postgresql"] = {"pg_hba": with_lines(postgresql["pg_hba"], lines)}
    if not postgresql.get("use_slots", True) and {"name": slot} not in ignored:
        patch["ignore_slots"] = ignored + [{"name": slot}]
    return request("PATCH", "/config", patch)


def admit_in_file(lines):
    """Prints the name and the new text of the file that has postgresql.pg_hba. Comments and layout stay."""
    files = glob.glob(path + "/*.yml") + glob.glob(path + "/*.yaml") if os.path.isdir(path) else [path]
    for name in sorted(files, reverse=True):
        with open(name, encoding="utf-8") as file:
            text = file.read()
        wanted = yaml.safe_load(text) or {}
        rules = (wanted.get("postgresql") or {}).get("pg_hba")
        if not rules:
            continue
        wanted["postgresql"]["pg_hba"] = with_lines(rules, lines)
        if wanted["postgresql"]["pg_hba"] == rules:
            return
        try:
            own = r'"host(?:[^"\\\n]|\\.)*' + MARK + '"'
            text = re.sub(f"- {own}\n *|{own}, ", "", text)
            node = yaml.compose(text, yaml.SafeLoader)
            for key in ("postgresql", "pg_hba"):
                node = {it.value: value for it, value in node.value}[key]
            at = node.start_mark.index + bool(node.flow_style)
            item = "{}, " if node.flow_style else "- {}\n" + " " * node.start_mark.column
            text = text[:at] + "".join(item.format(json.dumps(line)) for line in lines) + text[at:]
            if yaml.safe_load(text) == wanted:
                sys.stdout.buffer.write(f"{name}\n{text}".encode())
                return
        except (KeyError, yaml.YAMLError):
            pass
        sys.exit(f"cannot edit {name}: write postgresql.pg_hba as a plain list, without anchors")


if action == "admit":
    marked = [line + MARK for line in arguments[1:]]
    admit_in_file(marked)
    until("keep the slot", lambda: admit_in_dcs(arguments[0], marked))
elif action == "reload":
    until("reload", lambda: request("POST", "/reload") is None)
elif action in ("await-leader", "await-first-leader"):
    # Patroni's own Raft has no quorum until the other members run, and so cannot have been resumed either.
    if action == "await-leader" or not config.get("raft"):
        until("take the leader lock", has_leader)
else:
    until(action, lambda: set_pause(action == "pause"))
    # The API can know of the pause just before the loop does, which would still stop PostgreSQL on exit.
    time.sleep(1)
