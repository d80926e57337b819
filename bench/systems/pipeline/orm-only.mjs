import { inParallel } from '../../host/in-parallel.mjs';
import { bookPayment, insertPayment } from './payments.mjs';

/** Writes only the business row, which is the floor of every system's cost. */
export function open({ orm, callers, onEffects }) {
  const transaction = work => orm.em.fork().transactional(work);
  const book = id => transaction(em => bookPayment(em, id)).then(() => onEffects(1));
  const unbooked = [];

  return {
    consume: id => transaction(em => insertPayment(em, id)).then(() => unbooked.push(id)),
    startJobs() {
      const running = inParallel(callers, unbooked.splice(0), book);
      return () => running;
    },
  };
}
