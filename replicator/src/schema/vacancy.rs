//! Explains why there is no leader.

use std::time::Duration;

use proto::v1::{Member, Sender};

use crate::node::Node;

/// Members with a heartbeat within this time count as running.
const HEARD: Duration = Duration::from_secs(5);

/// The state of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Standing {
    Answers,
    Silent,
    /// The member responds, but its disk is not the one that Raft counts on.
    Lost,
}

/// The reason for a missing leader, as an error message.
#[must_use]
pub fn no_leader(node: &Node) -> String {
    let mut members = node.raft.view.borrow().members.clone();
    members.retain(|member| member.voter);
    if members.is_empty() {
        let seeds = node.seeds.addresses.iter().map(|address| Member {
            cluster_addr: address.clone(),
            ..Member::default()
        });
        members = seeds.collect();
    }
    let heard = node.directory.heard_within(HEARD).into_iter();
    let heard = heard.filter_map(|heard| heard.introduction.sender);
    let heard: Vec<Sender> = heard.chain([node.sender()]).collect();
    let members = members.into_iter().map(|member| {
        let standing = standing_of(&member, &heard);
        (member.cluster_addr, standing)
    });
    tell(&members.collect::<Vec<_>>())
}

fn standing_of(member: &Member, heard: &[Sender]) -> Standing {
    let mut heard = heard.iter();
    match heard.find(|sender| sender.cluster_addr == member.cluster_addr) {
        None => Standing::Silent,
        Some(sender) if [0, member.raft_id].contains(&sender.raft_id) => Standing::Answers,
        Some(_) if member.raft_id == 0 => Standing::Answers,
        Some(_) => Standing::Lost,
    }
}

fn tell(members: &[(String, Standing)]) -> String {
    let of = |wanted| -> Vec<&str> {
        let of = members.iter().filter(|(_, standing)| *standing == wanted);
        of.map(|(address, _)| address.as_str()).collect()
    };
    let (silent, lost) = (of(Standing::Silent), of(Standing::Lost));
    let mut why = Vec::new();
    match silent.as_slice() {
        [] => {}
        [one] => why.push(format!("{one} does not")),
        more => why.push(format!("{} do not", more.join(", "))),
    }
    if !lost.is_empty() {
        why.push(format!("Raft log lost on {}", lost.join(", ")));
    }
    let why = match why.is_empty() {
        true => String::new(),
        false => format!(" ({})", why.join("; ")),
    };
    let all = members.len();
    let answering = all - silent.len() - lost.len();
    let verb = if answering == 1 {
        "responds"
    } else {
        "respond"
    };
    // A leader could readmit nodes that lost their log, but its election needs a majority of members that still have
    // one.
    let remedy = match 2 * (all - lost.len()) > all {
        true => "",
        false => {
            "; too many Raft logs are lost to elect one: run hyperbytedb-replicator --force-new-cluster on a node \
             that has all data (docs/clustering.md)"
        }
    };
    format!(
        "no leader: {answering} of {all} members {verb}{why}{remedy}; writes and queries continue"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(members: &[(&str, Standing)]) -> String {
        let members = members.iter();
        let members: Vec<_> = members
            .map(|(address, standing)| (address.to_string(), *standing))
            .collect();
        tell(&members)
    }

    #[test]
    fn who_is_missing_is_named_and_what_is_lost_is_told_apart() {
        use Standing::{Answers, Lost, Silent};
        assert_eq!(
            told(&[("a", Answers), ("b", Silent), ("c", Silent)]),
            "no leader: 1 of 3 members responds (b, c do not); writes and queries continue"
        );
        let one_of_three = told(&[("a", Answers), ("b", Answers), ("c", Lost)]);
        assert!(one_of_three.contains("2 of 3 members respond (Raft log lost on c);"));
        let one_of_two = told(&[("a", Answers), ("b", Lost)]);
        assert!(
            one_of_two.contains("1 of 2 members responds"),
            "{one_of_two}"
        );
        assert!(one_of_two.contains("--force-new-cluster"), "{one_of_two}");
    }

    #[test]
    fn a_disk_is_lost_when_another_one_answers_in_its_place() {
        let member = |raft_id| Member {
            raft_id,
            cluster_addr: "a".into(),
            ..Member::default()
        };
        let heard = |raft_id| {
            [Sender {
                raft_id,
                cluster_addr: "a".into(),
                ..Sender::default()
            }]
        };
        assert_eq!(standing_of(&member(7), &[]), Standing::Silent);
        assert_eq!(standing_of(&member(7), &heard(7)), Standing::Answers);
        assert_eq!(
            standing_of(&member(7), &heard(0)),
            Standing::Answers,
            "it is still starting"
        );
        assert_eq!(standing_of(&member(0), &heard(7)), Standing::Answers);
        assert_eq!(standing_of(&member(7), &heard(8)), Standing::Lost);
    }
}
