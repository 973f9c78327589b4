# shellcheck shell=bash
set_members db1 db2 db3 db4
start_cluster_with_days 30

# db4 accepts a day that it cannot deliver, and is then switched off for good.
on db4
systemctl kill hyperbytedb-replicator
write_days 31
step export-from-half-alive 'export --db demo=export --db home' 08:00:00Z=00:00:00Z
systemctl kill hyperbytedb

set_members db1 db2 db3
on db1
eventually says disconnected step cluster-status
says 'cannot replicate to 10.0.0.4:8086' step first-commands
step remove-silent-node
has_days 30
hyperbytedb import "$TOP/db4/demo.lp"
wait_until_equal
on_all has_days 30 31

# The majority fails, and db1 backs a database up. A drop whose outcome is unknown cannot be caused at will, so the
# script drops the database once the majority is back.
for machine in db2 db3; do
    on "$machine"
    systemctl kill hyperbytedb-replicator
done
on db1
eventually says 'cannot replicate to 10.0.0.3:8086' step status-after-failure
step back-up-before-drop metrics=home
for machine in db2 db3; do
    on "$machine"
    systemctl start hyperbytedb-replicator
done
on db1
eventually step decide-outcome
hyperbytedb query 'DROP DATABASE home'

step restore-dropped-database metrics=home
wait_until_equal
on_all has_days 30 31
