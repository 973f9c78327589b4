//! Continuous queries. They are created only after InfluxDB has stopped, because until then neither server has all
//! points.

use influxdb_files::ContinuousQuery;
use influxql::ast::{Measurement, SelectStatement, Source, Statement};
use influxql::parse_statement;

use super::selection::MigrationSelection;

/// Returns the `CREATE CONTINUOUS QUERY` statement, with database renames applied.
pub fn create_query_statement(query: &ContinuousQuery, selection: &MigrationSelection) -> String {
    let Ok(Statement::CreateContinuousQuery(mut create)) = parse_statement(&query.query) else {
        // The node reports the syntax error.
        return query.query.clone();
    };
    if let Some(target) = selection.target_name(&create.database) {
        create.database = target.to_string();
    }
    rename_databases(&mut create.select, selection);
    Statement::CreateContinuousQuery(create).to_string()
}

fn rename_databases(select: &mut SelectStatement, selection: &MigrationSelection) {
    let rename_database = |measurement: &mut Measurement| {
        if let Some(database) = &mut measurement.database
            && let Some(target) = selection.target_name(database)
        {
            *database = target.to_string();
        }
    };
    select.target.iter_mut().for_each(rename_database);
    for source in &mut select.sources {
        match source {
            Source::Measurement(measurement) => rename_database(measurement),
            Source::Subquery(inner) => rename_databases(inner, selection),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[test]
    fn continuous_query_uses_renamed_database() {
        #[derive(Parser)]
        struct TestCli {
            #[command(flatten)]
            selection: MigrationSelection,
        }
        let selection = TestCli::parse_from(["x", "--db", "a:b"]).selection;
        let query = ContinuousQuery {
            name: "q".to_string(),
            query: "CREATE CONTINUOUS QUERY q ON a RESAMPLE FOR 1h BEGIN SELECT mean(v) INTO a.\"1y\".m FROM a..n GROUP BY time(1m) END".to_string(),
        };
        assert_eq!(
            create_query_statement(&query, &selection),
            "CREATE CONTINUOUS QUERY q ON b RESAMPLE FOR 1h BEGIN SELECT mean(v) INTO b.\"1y\".m FROM b..n GROUP BY time(1m) END"
        );
    }
}
