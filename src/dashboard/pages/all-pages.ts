import type { PageName } from '../access/access.ts';
import { auditPage } from './audit.ts';
import { bulkPage } from './bulk.ts';
import { bulkMessagesPage } from './bulk-messages.ts';
import { editPage } from './edit.ts';
import { executorsPage } from './executors.ts';
import { failedPage } from './failed.ts';
import { jobPage } from './job.ts';
import { jobsPage } from './jobs.ts';
import { limitsPage } from './limits.ts';
import { messagePage } from './message.ts';
import { messagesPage } from './messages.ts';
import { overviewPage } from './overview.ts';
import type { Page } from './page.ts';
import { queuesPage } from './queues.ts';
import { recurringPage } from './recurring.ts';

/** All pages, in menu order. */
export const pages: Readonly<Record<PageName, Page>> = {
  overview: overviewPage,
  jobs: jobsPage,
  job: jobPage,
  edit: editPage,
  bulk: bulkPage,
  failed: failedPage,
  queues: queuesPage,
  limits: limitsPage,
  recurring: recurringPage,
  messages: messagesPage,
  message: messagePage,
  'bulk-messages': bulkMessagesPage,
  executors: executorsPage,
  audit: auditPage,
};
