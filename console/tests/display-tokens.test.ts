import { deepEqual } from 'node:assert/strict'
import { test } from 'node:test'
import { isDisplayToken, newDisplayToken } from '../src/display/tokens'
import type { Permission } from '../src/server/tokens'

test('a token is a display’s only if it reads this one dashboard and otherwise nothing but points', () => {
  const { permissions } = newDisplayToken({ id: 'a', name: 'Home' }, 'Kitchen', ['bucket'])
  const candidates: Record<string, Permission[]> = {
    display: permissions,
    'display of a namesake': newDisplayToken({ id: 'b', name: 'Home' }, 'Kitchen', ['bucket']).permissions,
    'two dashboards': [...permissions, { action: 'read', resource: { type: 'dashboards', id: 'b' } }],
    'all dashboards': [{ action: 'read', resource: { type: 'dashboards' } }],
    'also a sensor': [...permissions, { action: 'write', resource: { type: 'buckets', id: 'bucket' } }],
    'only points': [{ action: 'read', resource: { type: 'buckets', id: 'a' } }],
  }

  const found = Object.entries(candidates).filter(([, permissions]) => isDisplayToken({ permissions }, 'a'))

  deepEqual(
    found.map(([name]) => name),
    ['display'],
  )
})
