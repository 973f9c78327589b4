//! chDB's configuration: its limits, the defaults of a statement, and what a user may not change.

use std::fmt::Write;

use sql_protocol::Start;

/// The name of the configuration file in the engine's directory. It holds the users, too.
pub const CONFIG_FILE: &str = "config.xml";

/// Our own setting. With 0, a statement is not rewritten and gets [`CLICKHOUSE_DEFAULTS`].
pub const STANDARD_SQL: &str = "standard_sql";

/// Without this setting, `max(time)` of no rows is 1970.
pub const NULL_FOR_EMPTY: &str = "aggregate_functions_null_for_empty";

/// Without this setting, the total of a `ROLLUP` looks like the group of a missing tag.
pub const NULL_KEYS_OF_TOTALS: &str = "group_by_use_nulls";

/// With this setting, `count` of a field over a window looks for a column that was not read.
pub const USE_SUBCOLUMNS: &str = "optimize_functions_to_subcolumns";

/// With this setting, a cast of a field can be null, and so is refused where ClickHouse allows no null.
pub const CAST_KEEPS_NULL: &str = "cast_keep_nullable";

/// With this setting, `sum(if(a, b, NULL))` computes `b` also where `a` is false, and so may cast a text that is left out.
pub const MOVE_IF_INTO_AGGREGATE: &str = "optimize_rewrite_aggregate_function_with_if";

/// With this setting, values without a common type become a `Variant`. Without it, they are refused.
pub const MAKES_VARIANTS: &str = "use_variant_as_common_type";

/// With this setting, a join keeps its left side in memory instead of its right side.
pub const SWAP_JOIN: &str = "query_plan_join_swap_table";

/// Lists the algorithms for joins. Each join takes the first one that supports it.
pub const JOIN_ALGORITHM: &str = "join_algorithm";

/// Only a merge join can run an `ASOF JOIN` without an equality. With this value, a join that it cannot run is refused.
pub const MERGE_JOIN_ONLY: &str = "full_sorting_merge";

/// This value also serves semi joins and correlated subqueries. But an outer or `ASOF` join then loses, without an error,
/// the conditions that compare its sides and are not its keys.
pub const MERGE_JOIN_FIRST: &str = "full_sorting_merge,hash";

/// Functions skip the nulls of a block in which at least this share of the rows is null. ClickHouse's default is 1.
pub const SKIP_NULLS_FROM_SHARE: &str = "short_circuit_function_evaluation_for_nulls_threshold";

/// With this setting, a block stores the values that a join repeats only once, and an `ASOF JOIN` misreads a nullable time there.
pub const REPEATS_LAZILY: &str = "enable_lazy_columns_replication";

/// Without this setting, functions such as `toStartOfDay` wrap around before 1970 and after 2105.
pub const WIDE_ROUNDED_TIMES: &str = "enable_extended_results_for_datetime_functions";

/// Adds a condition to each use of a table.
pub const TABLE_FILTERS: &str = "additional_table_filters";

/// ClickHouse's values of the defaults that [`STANDARD_SQL`] stands for.
pub const CLICKHOUSE_DEFAULTS: [(&str, &str); 5] = [
    ("union_default_mode", ""),
    ("except_default_mode", "ALL"),
    ("intersect_default_mode", "ALL"),
    (NULL_KEYS_OF_TOTALS, "0"),
    (CAST_KEEPS_NULL, "0"),
];

/// Defaults that a user may change.
const DEFAULTS: [(&str, &str); 13] = [
    ("union_default_mode", "DISTINCT"),
    ("except_default_mode", "DISTINCT"),
    ("intersect_default_mode", "DISTINCT"),
    (NULL_KEYS_OF_TOTALS, "1"),
    // Otherwise an outer join fills in 0 and 1970.
    ("join_use_nulls", "1"),
    // Otherwise a cast of a field fails at the first point that lacks it.
    (CAST_KEEPS_NULL, "1"),
    // Otherwise the sizes of an earlier statement's join can swap the sides of a later one, which may have other rows.
    ("use_hash_table_stats_for_join_reordering", "0"),
    ("fsync_metadata", "0"),
    // ClickHouse derives these from the machine's memory; the thresholds in bytes replace them.
    ("max_bytes_ratio_before_external_group_by", "0"),
    ("max_bytes_ratio_before_external_sort", "0"),
    ("max_bytes_ratio_before_external_join", "0"),
    // Several row groups are in memory at a time.
    ("output_format_parquet_row_group_size", "131072"),
    ("storage_file_read_method", "pread"),
];

/// Settings that a user may not change.
const FIXED: [(&str, &str); 24] = [
    // A column that planning has missed must be an error, not nulls.
    ("input_format_arrow_allow_missing_columns", "0"),
    ("input_format_arrow_case_insensitive_column_matching", "0"),
    (
        "input_format_arrow_skip_columns_with_unsupported_types_in_schema_inference",
        "0",
    ),
    ("schema_inference_make_columns_nullable", "3"),
    ("date_time_overflow_behavior", "ignore"),
    // The text that runs must be the text that was checked.
    ("dialect", "clickhouse"),
    ("implicit_select", "0"),
    ("implicit_table_at_top_level", ""),
    ("allow_experimental_eval_table_function", "0"),
    // Nothing outlives a statement.
    ("use_query_cache", "0"),
    ("use_query_condition_cache", "0"),
    // These name files or reach into the process.
    ("into_outfile_create_parent_directories", "0"),
    ("format_schema", ""),
    ("output_format_schema", ""),
    ("format_template_resultset", ""),
    ("format_template_row", ""),
    ("format_avro_schema_registry_url", ""),
    ("allow_introspection_functions", "0"),
    ("query_profiler_real_time_period_ns", "0"),
    ("query_profiler_cpu_time_period_ns", "0"),
    // Otherwise Arrow gets the address of an aggregate's state.
    ("output_format_arrow_unsupported_types_as_binary", "0"),
    // The sandbox allows no executable memory.
    ("compile_expressions", "0"),
    ("compile_aggregate_expressions", "0"),
    ("compile_sort_description", "0"),
];

/// Settings that a user may lower, but not to 0, which means no limit.
fn limits(start: &Start) -> [(&'static str, u64); 3] {
    [
        ("max_memory_usage", start.memory_bytes_max.max(1)),
        (
            "max_temporary_data_on_disk_size_for_query",
            start.spill_bytes_max.max(1),
        ),
        ("max_threads", start.threads.max(1).into()),
    ]
}

/// Returns true if resetting the setting to ClickHouse's default would escape a constraint.
#[must_use]
pub fn is_constrained(name: &str) -> bool {
    name == "readonly"
        || FIXED.iter().any(|(fixed, _)| *fixed == name)
        || limits(&Start::default())
            .iter()
            .any(|(limit, _)| *limit == name)
}

/// Returns true if the setting cuts the result short. It would do the same to a plan, so it is applied after planning.
#[must_use]
pub fn limits_result(name: &str) -> bool {
    matches!(name, "limit" | "offset" | "extremes") || name.starts_with("max_result_")
}

/// Returns true if plans made under the setting do not have the form that the planner knows.
#[must_use]
pub fn prevents_planning(name: &str) -> bool {
    name.ends_with("_analyzer")
        || (name.starts_with("additional_") && name != TABLE_FILTERS)
        || name.contains("parallel_replicas")
        || name.contains("distributed_plan")
        || matches!(name, "compatibility" | "profile")
}

/// Returns true if the setting says how to run joins or when to skip nulls, or lets a result depend on which rows come first.
#[must_use]
pub fn fixes_join_order(name: &str) -> bool {
    (name.contains("join") && name != "join_use_nulls")
        || name.contains("evaluation_for_nulls")
        || name.contains("overflow_mode")
}

/// Returns true if the setting makes the result tell how many rows have reached a limit or an aggregate.
#[must_use]
pub fn counts_rows(name: &str) -> bool {
    name.contains("rows_before")
}

/// The contents of [`CONFIG_FILE`].
#[must_use]
pub fn config_xml(start: &Start) -> String {
    let mut profile = String::new();
    let mut constraints = String::new();
    let element = |xml: &mut String, name: &str, content: &str| {
        let _ = writeln!(xml, "<{name}>{content}</{name}>");
    };

    for (name, value) in DEFAULTS {
        element(&mut profile, name, value);
    }

    // Merging what was spilled needs memory, too, and a statement may have several such steps.
    let spill_threshold = (start.memory_bytes_max / 4).to_string();
    for step in ["group_by", "sort", "join"] {
        element(
            &mut profile,
            &format!("max_bytes_before_external_{step}"),
            &spill_threshold,
        );
    }
    // The merge holds one block of each spilled file.
    element(
        &mut profile,
        "prefer_external_sort_block_bytes",
        &(start.memory_bytes_max / 512).to_string(),
    );

    for (name, value) in FIXED {
        element(&mut profile, name, value);
        element(&mut constraints, name, "<const/>");
    }
    for (name, max) in limits(start) {
        element(&mut profile, name, &max.to_string());
        element(
            &mut constraints,
            name,
            &format!("<min>1</min><max>{max}</max>"),
        );
    }

    let grants = if start.skip_statement_checks {
        "ALL"
    } else {
        "SELECT, SHOW DATABASES, SHOW TABLES, SHOW COLUMNS, CREATE TEMPORARY TABLE, \
         CREATE DATABASE, DROP DATABASE, CREATE VIEW, DROP VIEW, DROP TABLE"
    };
    // The server's figure includes the pages of the library.
    let server_memory = start.memory_bytes_max.saturating_add(512 << 20);

    format!(
        "<clickhouse>
<users_config>{CONFIG_FILE}</users_config>
<max_server_memory_usage>{server_memory}</max_server_memory_usage>
<memory_worker_use_cgroup>0</memory_worker_use_cgroup>
<max_thread_pool_free_size>16</max_thread_pool_free_size>
<max_io_thread_pool_size>4</max_io_thread_pool_size>
<max_format_parsing_thread_pool_size>4</max_format_parsing_thread_pool_size>
<display_name>hyperbytedb</display_name>
<profiles><default>
{profile}<constraints>
{constraints}</constraints>
</default></profiles>
<users><default>
<password/><networks><ip>::/0</ip></networks><profile>default</profile><quota>default</quota>
<grants><query>GRANT {grants} ON *.*</query></grants>
</default></users>
<quotas><default/></quotas>
</clickhouse>
"
    )
}
