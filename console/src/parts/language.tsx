import type { Language } from '../language'

export function LanguageSelect({ language, onChange }: { language: Language; onChange(language: Language): void }) {
  return (
    <label class="choose">
      <span>Language</span>
      <select value={language} onChange={(event) => onChange(event.currentTarget.value as Language)}>
        <option value="influxql">InfluxQL</option>
        <option value="sql">SQL</option>
        <option value="flux">Flux</option>
      </select>
    </label>
  )
}
