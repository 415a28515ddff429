# Summarizes the log of a failed CI step. Prints the lines that mention a failure, the list of failed tests
# from node:test, and the last lines of the log, where a suite reports why it stopped.
#
#   awk -v max=20 -f failure-summary.awk LOG        prints about `max` lines at most

BEGIN {
  tail = max > 12 ? 6 : int(max / 2)
  max -= tail
}

/^[ \t]*$/ || /^[ \t]+at .*[:(]/ { next }

{ lines[++count] = substr($0, 1, 500) }

# The client suite prints one status line per file, followed by the file's output if it failed.
/^(ok|skip|FAILED|===) / { in_list = 0 }
/✖ failing tests:/ { in_list = 1; next }
in_list || /^(FAIL|fail|DIFFERENT|NO LONGER DIFFERENT) / || /FAILED/ || /[a-z]Error[: ]/ {
  matches[++found] = count
}

END {
  for (i = 1; i <= found && i <= max; i++) print lines[printed = matches[i]]
  if (found > max) print "[" found - max " more lines]"
  for (i = count - tail + 1; i <= count; i++) if (i > printed) print lines[i]
}
