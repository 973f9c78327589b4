//! Tasks. They are created only after the last run, because what they write would win over points that are still to come.

use std::collections::BTreeMap;

use influxdb_files::v2::{Bucket, Task};
use migration_protocol::{MigrationStatus, SourceTask};
use storage::{PolicyName, ResourceId, TaskDefinition, TaskOwner, TaskSchedule, Version};
use task_script::TaskFeatures;

use super::V2Source;
use super::alerts::{judge_sender, receivers, sender_note, uses_monitoring};
use super::places::natural_place;
use super::rights::Accounts;

impl V2Source<'_> {
    /// The tasks to create on a node with this status, and notes on those that are postponed or made inactive. A task
    /// that sends stays active only in a takeover, which has `allowed_origins`.
    pub fn tasks(
        self,
        status: &MigrationStatus,
        now_ns: i64,
        allowed_origins: Option<&[String]>,
    ) -> (Vec<SourceTask>, Vec<String>) {
        let mut on_node = BTreeMap::new();
        for (name, database) in &status.databases {
            let policies = database.policies.iter();
            on_node.extend(policies.filter_map(|(policy, status)| {
                Some((
                    status.bucket_id?.0,
                    PolicyName {
                        database: name,
                        policy,
                    },
                ))
            }));
        }

        let accounts = Accounts::new(
            self.installation,
            !self.foreign_databases(status).is_empty(),
        );
        let mut tasks = Vec::new();
        let mut notes = Vec::new();
        for task in &self.installation.tasks {
            let mentions = |text: &str| task.flux.contains(&format!("\"{text}\""));
            let mut organizations = vec![task.organization];
            organizations.extend(self.installation.organizations.iter().filter_map(|other| {
                (mentions(&other.name) || mentions(&other.id.to_string())).then_some(other.id)
            }));
            let is_named = |bucket: &Bucket| {
                organizations.contains(&bucket.organization) && mentions(&bucket.name)
            };

            let buckets = || self.installation.buckets.iter();
            let absent = buckets().find(|bucket| {
                !on_node.contains_key(&bucket.id.0)
                    && (is_named(bucket) || mentions(&bucket.id.to_string()))
            });
            if let Some(bucket) = absent {
                notes.push(format!(
                    "task {:?} is left for the migration of its bucket {:?}",
                    task.name, bucket.name
                ));
                continue;
            }

            let moved = buckets().find(|bucket| {
                is_named(bucket) && on_node.get(&bucket.id.0) != Some(&natural_place(bucket))
            });
            notes.extend(moved.map(|bucket| {
                format!(
                    "task {:?} is inactive, because it uses the old name of the bucket {:?}: change its script{}",
                    task.name, bucket.name, last_step(task)
                )
            }));

            let (is_script_usable, script_note) = self.judge_script(task, now_ns, allowed_origins);
            let lacks_secrets =
                TaskFeatures::find(&task.flux).reads_secrets && !accounts.may_read_secrets(task);
            if lacks_secrets {
                notes.push(format!(
                    "task {:?} is inactive, because its owner may not read the node's secrets: read its script, take it \
                     over as an administrator{}",
                    task.name, last_step(task)
                ));
            }
            tasks.push(describe_task(
                task,
                moved.is_none() && is_script_usable && !lacks_secrets,
                &accounts,
            ));
            notes.extend(script_note);
        }

        (tasks, notes)
    }

    /// Returns whether a task's script lets it stay active, and a note if that needs the owner's attention.
    fn judge_script(
        self,
        task: &Task,
        now_ns: i64,
        allowed_origins: Option<&[String]>,
    ) -> (bool, Option<String>) {
        let is_active_sender = task.is_active
            && TaskFeatures::find(&task.flux).sends
            && refusal_note(task, now_ns).is_none();

        if let Some(allowed_origins) = allowed_origins.filter(|_| is_active_sender) {
            return judge_sender(task, &receivers(self.installation, task), allowed_origins);
        }
        let note = script_note(task, now_ns);
        (note.is_none(), note)
    }
}

/// Says why a task arrives inactive, if the API would refuse its script, or if it sends.
pub fn script_note(task: &Task, now_ns: i64) -> Option<String> {
    refusal_note(task, now_ns).or_else(|| {
        TaskFeatures::find(&task.flux)
            .sends
            .then(|| sender_note(task))
    })
}

/// Says why a task arrives inactive, if the API would refuse its script.
pub fn refusal_note(task: &Task, now_ns: i64) -> Option<String> {
    let cause = task_script::check(&task.flux, now_ns).err()?;
    Some(format!(
        "task {:?} cannot run here and arrives inactive: {cause}. Change its script{}",
        task.name,
        last_step(task)
    ))
}

/// Ends the advice for a task that arrives inactive. One that somebody had switched off must stay so.
fn last_step(task: &Task) -> &'static str {
    if task.is_active {
        ", and activate it"
    } else {
        " if you need it; it was switched off in InfluxDB"
    }
}

fn describe_task(task: &Task, may_run: bool, accounts: &Accounts<'_>) -> SourceTask {
    let owner = accounts.user(task.owner);
    SourceTask {
        id: ResourceId(task.id.0),
        definition: TaskDefinition {
            flux: task.flux.clone(),
            name: task.name.clone(),
            schedule: if task.cron.is_empty() {
                TaskSchedule::Every(task.every.clone())
            } else {
                TaskSchedule::Cron(task.cron.clone())
            },
            offset_ns: task.offset_ns,
            description: task.description.clone(),
            is_active: task.is_active && may_run,
            owner: TaskOwner::User {
                name: owner.map(|(name, _)| name.clone()).unwrap_or_default(),
                created: Version::ZERO,
            },
        },
        is_owned_by_admin: owner.is_some_and(|(_, is_admin)| is_admin),
        uses_monitoring: uses_monitoring(task),
        created_ns: task.created_ns,
        latest_completed_ns: task.latest_completed_ns.max(task.created_ns),
    }
}
