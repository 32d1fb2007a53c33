import { fleetsAgree } from '../simulation/some-fleets.ts'

describe('convergence of more fleets', () => fleetsAgree(41, 150))
describe('a search with a peer that has caught up since its pull (O7)', () =>
  fleetsAgree(2_999, 2_999))
describe('a proof against an unverified peer, after another has verified the replica (O9)', () =>
  fleetsAgree(15_338, 15_338))
