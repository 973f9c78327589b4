/** The words of InfluxQL, for colours and completion. */

export const KEYWORDS = new Set(
  `ALL ALTER ANALYZE AND ANY AS ASC BEGIN BY CARDINALITY CONTINUOUS CREATE DATABASE DATABASES DEFAULT DELETE DESC
  DESTINATIONS DIAGNOSTICS DISTINCT DROP DURATION END EVERY EXACT EXPLAIN FALSE FIELD FOR FROM GRANT GRANTS GROUP GROUPS
  IN INF INSERT INTO KEY KEYS KILL LIMIT MEASUREMENT MEASUREMENTS NAME OFFSET ON OR ORDER PASSWORD POLICIES POLICY
  PRIVILEGES QUERIES QUERY READ REPLICATION RESAMPLE RETENTION REVOKE SELECT SERIES SET SHARD SHARDS SHOW SLIMIT SOFFSET
  STATS SUBSCRIPTION SUBSCRIPTIONS TAG TO TRUE USER USERS VALUES WHERE WITH WRITE`.split(/\s+/),
)

/** The functions that compute each row from that row alone. */
export const MATH_FUNCTIONS =
  'abs acos asin atan atan2 ceil cos exp floor ln log log10 log2 pow round sin sqrt tan'.split(' ')

export const FUNCTIONS = `count distinct increase integral mean median mode spread stddev sum time_held
  bottom first last max min percentile sample top
  cumulative_sum derivative difference elapsed moving_average non_negative_derivative non_negative_difference
  ${MATH_FUNCTIONS.join(' ')}
  holt_winters holt_winters_with_fit chande_momentum_oscillator double_exponential_moving_average
  exponential_moving_average kaufmans_adaptive_moving_average kaufmans_efficiency_ratio relative_strength_index
  triple_exponential_derivative triple_exponential_moving_average`.split(/\s+/)

/** The words that `fill()` takes. Like the functions, they are no keywords, so a field may have such a name. */
export const FILL_OPTIONS = ['null', 'none', 'previous', 'linear', 'hold']

/** The beginnings of statements. */
export const STATEMENTS = [
  'SELECT',
  'SHOW',
  'EXPLAIN ANALYZE',
  'EXPLAIN',
  'CREATE DATABASE',
  'CREATE RETENTION POLICY',
  'CREATE CONTINUOUS QUERY',
  'CREATE SUBSCRIPTION',
  'CREATE USER',
  'ALTER RETENTION POLICY',
  'ALTER DATABASE',
  'ALTER MEASUREMENT',
  'BACKFILL CONTINUOUS QUERY',
  'DELETE FROM',
  'DROP DATABASE',
  'DROP MEASUREMENT',
  'DROP RETENTION POLICY',
  'DROP CONTINUOUS QUERY',
  'DROP SUBSCRIPTION',
  'DROP SERIES FROM',
  'DROP USER',
  'GRANT',
  'REVOKE',
  'KILL QUERY',
  'KILL BACKFILL',
]

/** What `SHOW` shows. */
export const SHOWN = [
  'DATABASES',
  'MEASUREMENTS',
  'TAG KEYS',
  'TAG VALUES',
  'FIELD KEYS',
  'SERIES',
  'SERIES CARDINALITY',
  'RETENTION POLICIES',
  'QUERIES',
  'CONTINUOUS QUERIES',
  'BACKFILLS',
  'SUBSCRIPTIONS',
  'USERS',
  'GRANTS FOR',
  'SHARDS',
  'STATS',
  'DIAGNOSTICS',
]
