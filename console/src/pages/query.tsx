import { useEffect, useRef, useState } from 'preact/hooks'
import { rangeOf, rangeText, usesRange, withRange } from '../influxql/range'
import { explained, hasPassword } from '../influxql/statements'
import { type Language, languageOf, rememberLanguage } from '../language'
import { askFirst } from '../parts/change'
import { Editor } from '../parts/editor'
import { History, type Question, remember } from '../parts/history'
import { LanguageSelect } from '../parts/language'
import { Overview } from '../parts/overview'
import { RangeSelect } from '../parts/range'
import { Results } from '../parts/results'
import { DatabaseSelect, PolicySelect, useDatabase } from '../parts/target'
import { Run } from '../result/run'
import { go, link } from '../route'
import { choicesAt } from '../server/choices'
import { needsConfirmation } from '../server/query'

const RANGE = '1h'
const EXAMPLES: Record<Language, string> = {
  influxql: 'SELECT mean("usage") FROM "cpu" WHERE $time GROUP BY time($interval), "host"',
  sql: 'SELECT toStartOfInterval(time, $interval) AS t, host, avg(usage) FROM cpu WHERE $time GROUP BY t, host ORDER BY t',
}

/** Only a click on Run or Explain opens the confirmation. A link or the history just fills the editor. */
type OnChange = 'ask' | 'skip'

const rangeIn = (question: Question) => rangeOf(question.range ?? RANGE) ?? { last: RANGE }

/** Fixes the language of a draft, so that typing into an empty editor does not change it. */
const draftOf = (question: Question): Question => ({ ...question, lang: languageOf(question) })

/** The statement that Explain runs, if there is one. */
function explanationOf(text: string, language: Language): string | undefined {
  if (language === 'influxql') return explained(text)
  return /^\s*(explain\b|$)/i.test(text) ? undefined : `EXPLAIN ${text}`
}

export function Query({ parameters }: { parameters: Question }) {
  const [draft, setDraft] = useState(() => draftOf(parameters))
  const [run, setRun] = useState<Run>()
  const { database, databases } = useDatabase(draft.db)
  const address = useRef('')
  const { q: text = '', rp: policy = '' } = draft
  const range = rangeIn(draft)
  const language = languageOf(draft)

  /** Runs a text read-only. If the node says that it would change something, `onChange` decides what follows. */
  const start = async (text: string, question: Question, onChange: OnChange) => {
    const language = languageOf(question)
    const statements = withRange(text, rangeIn(question), language)
    const target = { database: question.db ?? database, policy: question.rp, language }
    const attempt = new Run(statements, target, false)
    setRun(attempt)
    await attempt.go()
    if (!needsConfirmation(attempt.progress.value.error)) return
    setRun(undefined)
    if (onChange === 'skip' || !(await askFirst('Run it', statements, async () => {}))) return
    const confirmed = new Run(statements, target, true)
    setRun(confirmed)
    await confirmed.go()
    // There may be a new database.
    databases.again()
  }
  const submit = (question: Question, onChange: OnChange) => {
    const text = question.q ?? ''
    void start(text, question, onChange)
    // Neither the address nor the history may have a password.
    if (hasPassword(text)) return
    const lang = languageOf(question) === 'sql' ? 'sql' : undefined
    const whole = { ...question, lang, db: question.db ?? database }
    remember(whole)
    address.current = link('query', { ...whole })
    go('query', { ...whole })
  }
  // An address that somebody follows, or goes back to, is run as long as it only reads.
  useEffect(() => {
    const given = link('query', { ...parameters })
    if (given === address.current) return
    address.current = given
    setDraft(draftOf(parameters))
    if (!parameters.q) {
      setRun(undefined)
      return
    }
    if (!hasPassword(parameters.q)) remember(parameters)
    void start(parameters.q, parameters, 'skip')
  }, [parameters])
  useEffect(() => () => run?.stop(), [run])

  /** Changes what is asked, and asks again if the text is the one whose answer is shown. */
  const choose = (part: Question) => {
    const next = { ...draft, ...part }
    setDraft(next)
    if (run && text === parameters.q && !run.isConfirmed) submit(next, 'skip')
  }
  /** Asks once more, unless that would change something. */
  const recall = (question: Question) => {
    setDraft(draftOf(question))
    submit(question, 'skip')
  }
  const switchTo = (lang: Language) => {
    rememberLanguage(lang)
    // SQL names the policy in the statement.
    setDraft({ ...draft, lang, rp: '' })
    setRun(undefined)
  }
  const explain = explanationOf(text, language)
  return (
    <>
      <h1 class="hidden">Query</h1>
      <form class="ask" onSubmit={(event) => (event.preventDefault(), submit(draft, 'ask'))}>
        <div class="tools">
          <LanguageSelect language={language} onChange={switchTo} />
          <DatabaseSelect database={database} all={databases.value ?? []} onChange={(db) => choose({ db, rp: '' })} />
          {language === 'influxql' && (
            <PolicySelect database={database} policy={policy} onChange={(rp) => choose({ rp })} />
          )}
          <RangeSelect
            range={range}
            isUsed={!text || usesRange(text, language)}
            onChange={(range) => choose({ range: rangeText(range) })}
          />
          <div class="tools actions">
            <History onChoose={recall} />
            <button type="button" disabled={!explain} onClick={() => void start(explain!, draft, 'ask')}>
              Explain
            </button>
            <button class="primary" disabled={!text.trim()} title="Ctrl+Enter or ⌘+Enter">
              Run
            </button>
          </div>
        </div>
        <Editor
          text={text}
          label="Statements"
          language={language}
          placeholder={EXAMPLES[language]}
          onChange={(q) => setDraft({ ...draft, q })}
          onRun={() => submit(draft, 'ask')}
          choicesAt={async (text, at) => (language === 'sql' ? undefined : choicesAt(text, at, database))}
        />
      </form>
      {run ? (
        <Results
          run={run}
          onRange={usesRange(text, language) ? (from, to) => choose({ range: rangeText({ from, to }) }) : undefined}
        />
      ) : (
        <Overview database={database} databases={databases} />
      )}
    </>
  )
}
