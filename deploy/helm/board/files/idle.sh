# Waits for SIGTERM, and then for the commands that are still running, so that an upgrade interrupts no backup or purge.
trap : TERM
sleep infinity &
wait
# The brackets keep grep from finding its own arguments.
while grep --quiet --no-messages --null-data --line-regexp 'board_cl[i]' /proc/[0-9]*/cmdline; do
  sleep 1
done
# A command that has just ended needs a moment to hand its exit status to kubectl.
sleep 3
