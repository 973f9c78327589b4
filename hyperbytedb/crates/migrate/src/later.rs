//! Continuous queries, which are created after InfluxDB has stopped. Until then, neither server has all points.

use influxdb_files::ContinuousQuery;
use influxql::ast::{Measurement, SelectStatement, Source, Statement};
use influxql::parse_statement;

use super::selection::Selection;

/// The statement of a continuous query, with the new names of databases.
pub fn create_query(query: &ContinuousQuery, selection: &Selection) -> String {
    let Ok(Statement::CreateContinuousQuery(mut create)) = parse_statement(&query.query) else {
        // The node reports the syntax error.
        return query.query.clone();
    };
    if let Some(target) = selection.target(&create.database) {
        create.database = target.to_string();
    }
    rename(&mut create.select, selection);
    Statement::CreateContinuousQuery(create).to_string()
}

fn rename(select: &mut SelectStatement, selection: &Selection) {
    let new_name = |measurement: &mut Measurement| {
        if let Some(database) = &mut measurement.database
            && let Some(target) = selection.target(database)
        {
            *database = target.to_string();
        }
    };
    select.target.iter_mut().for_each(new_name);
    for source in &mut select.sources {
        match source {
            Source::Measurement(measurement) => new_name(measurement),
            Source::Subquery(inner) => rename(inner, selection),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[test]
    fn queries_follow_their_databases() {
        #[derive(Parser)]
        struct Command {
            #[command(flatten)]
            selection: Selection,
        }
        let selection = Command::parse_from(["x", "--db", "a:b"]).selection;
        let query = ContinuousQuery {
            name: "q".to_string(),
            query: "CREATE CONTINUOUS QUERY q ON a RESAMPLE FOR 1h BEGIN SELECT mean(v) INTO a.\"1y\".m FROM a..n GROUP BY time(1m) END".to_string(),
        };
        assert_eq!(
            create_query(&query, &selection),
            "CREATE CONTINUOUS QUERY q ON b RESAMPLE FOR 1h BEGIN SELECT mean(v) INTO b.\"1y\".m FROM b..n GROUP BY time(1m) END"
        );
    }
}
