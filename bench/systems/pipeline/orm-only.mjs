import { inParallel } from '../../host/in-parallel.mjs';
import { bookPayment, insertPayment } from './payments.mjs';

/** Writes only the business row, which is the floor of every system's cost. */
export function open({ orm, callers, onEffect }) {
  const transaction = work => orm.em.fork().transactional(work);

  return {
    consume: id => transaction(em => insertPayment(em, id)),
    startJobs: ids => void inParallel(callers, ids, id => transaction(em => bookPayment(em, id)).then(onEffect)),
  };
}
