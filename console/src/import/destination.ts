/** Where the Write page writes. */
import type { Destination } from '../server/import'

export const describeDestination = ({ db, rp }: Destination): string => (rp ? `${db}, retention policy ${rp}` : db)

export const isSameDestination = (first: Destination, second: Destination | undefined): boolean =>
  first.db === second?.db && first.rp === second.rp
