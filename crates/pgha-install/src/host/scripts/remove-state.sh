#!/bin/sh
# Usage: remove-state.sh ACTION:ARGUMENT...
# Undoes what is left of an installation, in the order given. An action that fails does not stop the others.
for item; do
    argument=${item#*:}
    case $item in
    unmask:*) systemctl unmask --quiet "$argument" ;;
    daemon-reload:) systemctl daemon-reload ;;
    restore:*)
        if [ -e "$argument.before-pgha" ] && [ ! -e "$argument" ]; then mv "$argument.before-pgha" "$argument"; fi
        ;;
    delete:*) rm -rf "$argument" ;;
    delete-if-empty:*) rmdir "$argument" 2>/dev/null ;;
    esac
done
exit 0
