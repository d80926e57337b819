import type { ChangeWatch } from '../core/contracts/executor-environment.ts';
import type { CompleteEnvironment, HostEnvironment } from '../core/contracts/executor-contract.ts';

/** Supplies the members that an environment without EntityManagers or a pool can omit. */
export function completeEnvironment<Em>(
  given: HostEnvironment<Em> & Partial<CompleteEnvironment<Em>>,
): CompleteEnvironment<Em> {
  const runLazily: CompleteEnvironment<Em>['runLazily'] = (work, abandoned) =>
    given.runLazily?.(work, abandoned) ?? given.run(em => work({ em, isMade: true }), abandoned);

  return {
    check: (...args) => given.check(...args),
    refuseTransaction: (...args) => given.refuseTransaction(...args),
    transactional: (...args) => given.transactional(...args),
    stepMode: (...args) => given.stepMode(...args),
    resolvesTo: (...args) => given.resolvesTo(...args),
    isInTransaction: given.isInTransaction ?? false,
    get hasOneConnection() {
      return given.hasOneConnection ?? false;
    },
    get isClosed() {
      return given.isClosed ?? false;
    },
    beforeClose: listener => given.beforeClose?.(listener) ?? (() => {}),
    watchCallback: em => given.watchCallback?.(em) ?? withoutEntities,
    hasOpenTransaction: em => given.hasOpenTransaction?.(em) ?? false,
    keylessIn: em => given.keylessIn?.(em) ?? (() => undefined),
    runLazily,
    tenantOf: lazy => (given.tenantOf ? given.tenantOf(lazy) : lazy.isMade && lazy.em !== undefined ? null : []),
    isSameTenant: (first, second) => given.isSameTenant?.(first, second) ?? true,
    runAs: (tenant, work, abandoned) => given.runAs?.(tenant, work, abandoned) ?? runLazily(work, abandoned),
    resultStoreIn: em => given.resultStoreIn?.(em) ?? Promise.resolve(null),
    keepWrites: () => given.keepWrites?.() ?? Promise.resolve(),
  };
}

const withoutEntities: ChangeWatch = {
  around: async work => await work(),
  changes: () => undefined,
  aroundCommit: async commit => void (await commit(() => {})),
  end() {},
};
