# shellcheck shell=bash
# A corrupt file that a backup has comes back whole.
start_with_days 30 31
hyperbytedb backup --to "$BACKUPS"
systemctl stop hyperbytedb
corrupt "$STATE"/files/home/autogen/weather/2026-01-30/*.parquet 20
systemctl start hyperbytedb
fails corrupt stored_points
# A small file has no intact part, so this exports another day, and shows only that the command is valid.
step export-intact-part
diff <(points_of_days 31 | tail -n 12) <(grep '^weather' intact.lp)

says corrupt step read-log
fails 'is corrupt' on_terminal "$(step_text health)"
fails '1 corrupt or missing' step verify
step repair
on_terminal "$(step_text health)"
step check-repair
has_days 30 31
says ',24' step count-days

# The backup has only the files that compaction has since merged into the one that is now corrupt.
write_days 29
hyperbytedb backup --to "$BACKUPS"
hyperbytedb compact --wait
systemctl stop hyperbytedb
corrupt "$STATE"/files/home/autogen/weather/*/*.parquet 20
systemctl start hyperbytedb

fails 'It has 72 rows' step repair
step repair 'repair --from=repair --accept-loss --from'
step check-repair
has_days 29 30 31
