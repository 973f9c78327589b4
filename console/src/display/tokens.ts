/** The tokens of displays. */
import type { Dashboard } from '../dashboards/document'
import type { Permission, Token } from '../server/tokens'

/** A description is limited, and must keep room for both names. */
const NAME_LENGTH_MAX = 100

const shortened = (name: string): string => [...name].slice(0, NAME_LENGTH_MAX).join('')

const reading = (type: string, id: string): Permission => ({ action: 'read', resource: { type, id } })

export function newDisplayToken(
  dashboard: Pick<Dashboard, 'id' | 'name'>,
  displayName: string,
  bucketIds: string[],
): Pick<Token, 'description' | 'permissions'> {
  return {
    description: `Display: ${shortened(displayName)} (${shortened(dashboard.name)})`,
    permissions: [reading('dashboards', dashboard.id), ...bucketIds.map((id) => reading('buckets', id))],
  }
}

/**
 * Whether a token reads this one dashboard, and otherwise only points. A token that may do more still has a purpose without
 * the dashboard. The description is no evidence, because two dashboards can have the same name.
 */
export function isDisplayToken({ permissions }: Pick<Token, 'permissions'>, dashboardId: string): boolean {
  const isOfDashboard = ({ resource }: Permission): boolean =>
    resource.type === 'dashboards' && resource.id === dashboardId
  const isOfDisplay = (permission: Permission): boolean =>
    permission.action === 'read' && (isOfDashboard(permission) || permission.resource.type === 'buckets')

  return permissions.some(isOfDashboard) && permissions.every(isOfDisplay)
}
