import type { Kind } from '../influxql/tokens'

export const SQL_KEYWORDS = new Set(
  `ALL AND ANTI ANY ARRAY AS ASC ASOF BETWEEN BY CASE CROSS DATABASES DESC DESCRIBE DISTINCT ELSE END EXCEPT EXISTS
  EXPLAIN FALSE FILL FROM FULL GROUP HAVING ILIKE IN INNER INTERSECT INTERVAL IS JOIN LEFT LIKE LIMIT NOT NULL OFFSET ON
  OR ORDER OUTER OVER PARTITION QUALIFY RECURSIVE RIGHT SELECT SEMI SETTINGS SHOW STEP TABLES THEN TRUE UNION USING WHEN
  WHERE WINDOW WITH`.split(/\s+/),
)

/** The tokens of ClickHouse's dialect. A quote that is not closed extends to the end of the text. */
export const SQL_PATTERNS: [Kind, RegExp][] = [
  ['space', /\s+/y],
  ['comment', /(?:--|\/\/|#[ !])[^\n]*|\/\*.*?(?:\*\/|$)/sy],
  ['name', /"(?:[^"\\]|\\.)*"?|`(?:[^`\\]|\\.)*`?/sy],
  ['string', /'(?:[^'\\]|\\.)*'?|(\$\w*\$).*?(?:\1|$)/sy],
  ['variable', /\$\w*/y],
  ['number', /\d+(?:\.\d*)?(?:e[+-]?\d+)?/iy],
  ['word', /[A-Za-z_][\w$]*/y],
]
