import { equal } from 'node:assert/strict'
import { test } from 'node:test'
import { likelyLanguage } from '../src/explorer/wrong-language'
import cases from './wrong-language.json'

test('Flux and SQL are recognized when the parser refuses them, and faulty InfluxQL is not', () => {
  for (const { text, error, language } of cases) equal(likelyLanguage(text, error) ?? null, language, text)
})
