//! Words a node's answer to `/health` for a person: one sentence, and then each problem with its next step.

use std::fmt::Write;

use serde::Deserialize;

/// The members of the answers to `/health` and `/ready` that the summary uses.
#[derive(Debug, Deserialize)]
pub struct HealthReport {
    status: String,
    #[serde(default)]
    message: String,
    member_state: Option<String>,
}

/// A kind of problem, which the beginning of the node's message identifies.
struct Diagnosis {
    marker: &'static str,
    verdict: &'static str,
    next_step: &'static str,
    /// Whether a member of a cluster takes [`CLUSTER_STEP`] instead.
    differs_in_cluster: bool,
}

const CHECK_DISKS: &str = "Leave the node running, and look at its disks with `df -h` and `df -i`. Free some space \
    on a full one, or repair a broken one. The node then recovers by itself.";
const CHECK_S3: &str = "Unless the message says what to do, `hyperbytedb config check` tests the access to the S3 bucket.";
const NOT_MIRRORED: &str = "files are not being mirrored to S3";

const DIAGNOSES: [Diagnosis; 6] = [
    Diagnosis {
        marker: "the node is starting",
        verdict: "The node is still starting.",
        next_step: "Wait, and run this command again.",
        differs_in_cluster: false,
    },
    Diagnosis {
        marker: "read-only: ",
        verdict: "The node is not well: it answers queries, but cannot store new points.",
        next_step: CHECK_DISKS,
        differs_in_cluster: false,
    },
    Diagnosis {
        marker: "flush failed: ",
        verdict: "The node is not well: it cannot move new points from its memory to its data files.",
        next_step: CHECK_DISKS,
        differs_in_cluster: false,
    },
    Diagnosis {
        marker: NOT_MIRRORED,
        verdict: "The node is not well: it works, but its copy in S3 is out of date.",
        next_step: CHECK_S3,
        differs_in_cluster: false,
    },
    Diagnosis {
        marker: "the WAL was corrupt",
        verdict: "The node is not well: the file with its latest points (the WAL) was damaged, so some of them may be lost.",
        next_step: "Write the lost points again if their source still has them, and then remove that copy.",
        differs_in_cluster: false,
    },
    Diagnosis {
        marker: "data file(s) cannot be read",
        verdict: "The node is not well: some of its data files are damaged or missing.",
        next_step: "`hyperbytedb repair --from BACKUP` puts the files back from a backup. Without `--from`, it only lists them.",
        differs_in_cluster: true,
    },
];

const OTHER_PROBLEM: Diagnosis = Diagnosis {
    marker: "",
    verdict: "The node is not well.",
    next_step: "Unless the message says what to do, see the node's log, and docs/repair/troubleshooting.md.",
    differs_in_cluster: true,
};

/// A member fetches damaged files from its peers, and refuses `repair`.
const CLUSTER_STEP: &str =
    "`hyperbytedb cluster status` shows what this node lacks, and what it waits for.";

/// A healthy node appends each warning to its message with one of these. A warning may itself contain a semicolon.
const WARNING_STARTS: [&str; 3] = ["warning: ", NOT_MIRRORED, "the wall clock is "];

impl HealthReport {
    /// `None` if the answer is not a node's, as that of a proxy may be. `has_succeeded` is what its HTTP status says.
    #[must_use]
    pub fn summary(&self, has_succeeded: bool) -> Option<String> {
        let mut text = match (self.status.as_str(), has_succeeded) {
            ("pass" | "ready", true) => self.success_summary(),
            ("fail", false) => self.failure_summary(),
            _ => return None,
        };

        if let Some(state) = &self.member_state {
            let _infallible = writeln!(text, "\nIts state in the cluster is `{state}`.");
        }
        Some(text)
    }

    fn success_summary(&self) -> String {
        if self.status == "ready" {
            return "The node is ready for queries and writes.\n".to_string();
        }

        let warnings = warnings(&self.message);
        if warnings.is_empty() {
            return "The node is well, and ready for queries and writes.\n".to_string();
        }

        let mut text =
            "The node is ready for queries and writes, but needs your attention.\n".to_string();
        for warning in warnings {
            let _infallible = writeln!(text, "\nWarning: {warning}");
            if warning.starts_with(NOT_MIRRORED) {
                let _infallible = writeln!(text, "Next step: {CHECK_S3}");
            }
        }
        text
    }

    fn failure_summary(&self) -> String {
        let without_count = self
            .message
            .trim_start_matches(|it: char| it.is_ascii_digit() || it == ' ');
        let diagnosis = DIAGNOSES
            .iter()
            .find(|diagnosis| without_count.starts_with(diagnosis.marker))
            .unwrap_or(&OTHER_PROBLEM);

        let next_step = if self.message.contains("`hyperbytedb repair") {
            "Run the `hyperbytedb repair` of this message, which puts the files back from your backup."
        } else if self.message.contains("`hyperbytedb ") {
            "Follow the advice in this message."
        } else if self.member_state.is_some() && diagnosis.differs_in_cluster {
            CLUSTER_STEP
        } else {
            diagnosis.next_step
        };

        format!(
            "{}\n\nProblem: {}\nNext step: {next_step}\n",
            diagnosis.verdict, self.message
        )
    }
}

fn warnings(message: &str) -> Vec<String> {
    let mut warnings: Vec<String> = Vec::new();

    for part in message.split("; ").skip(1) {
        let begins_warning = WARNING_STARTS.iter().any(|start| part.starts_with(start));
        match warnings.last_mut() {
            Some(last) if !begins_warning => *last = format!("{last}; {part}"),
            _ => warnings.push(part.trim_start_matches("warning: ").to_string()),
        }
    }

    warnings
}

#[cfg(test)]
mod tests {
    use super::*;

    fn summary(status: &str, message: &str, member_state: Option<&str>) -> String {
        let report = HealthReport {
            status: status.to_string(),
            message: message.to_string(),
            member_state: member_state.map(str::to_string),
        };
        report.summary(status != "fail").unwrap()
    }

    #[test]
    fn warning_with_a_semicolon_stays_whole_and_each_warning_gets_a_line() {
        let text = summary(
            "pass",
            "ready; warning: a; b; the wall clock is 9 ms ahead",
            None,
        );

        let warnings: Vec<&str> = text
            .lines()
            .filter(|line| line.starts_with("Warning"))
            .collect();
        assert_eq!(
            warnings,
            ["Warning: a; b", "Warning: the wall clock is 9 ms ahead"]
        );
    }

    #[test]
    fn answer_of_a_proxy_gets_no_summary() {
        for (body, has_succeeded) in [
            (r#"{"status":"error"}"#, false),
            (r#"{"status":"DOWN"}"#, true),
            (r#"{"status":"pass"}"#, false),
        ] {
            let report: HealthReport = serde_json::from_str(body).unwrap();
            assert_eq!(report.summary(has_succeeded), None, "{body}");
        }
    }

    #[test]
    fn member_with_a_damaged_file_is_not_told_to_run_repair_which_it_refuses() {
        let message = "12 data file(s) cannot be read";

        assert!(summary("fail", message, None).contains("hyperbytedb repair"));
        assert!(!summary("fail", message, Some("member")).contains("hyperbytedb repair"));
    }
}
