import type { JobSnapshot } from '../../index.ts';
import { propertyList, stateBadge, table } from '../components/elements.ts';
import { errorCard, jsonOf } from '../components/job/job-cards.ts';
import { jobName, jobSummary } from '../components/job/job-summary.ts';
import { outgoingButtons, outgoingState, receiptTable } from '../components/message-tables.ts';
import { time } from '../components/time.ts';
import { html, untrustedText, type Content, type Html } from '../html.ts';
import { NotFoundError } from '../http/http-errors.ts';
import { linkTo } from '../links.ts';
import { messageReport, withFirstLine, type MessageReport } from '../queries/messages.ts';
import { isJson } from '../redaction/message-content.ts';
import type { Context, Page } from './page.ts';

/** One message: its outbox row, its receipts and its subscribers' jobs, any of which may be missing. */
export const messagePage: Page = {
  menu: null,
  show: async context => {
    const { query, authorized, options, now } = context;
    const id = query.get('id') ?? '';
    const report = await messageReport(authorized.allScopes(), id, options);
    if (report === null) {
      throw new NotFoundError('This database has no record of the message. Its retention period may have ended.');
    }

    const { message, receipts, subscribers } = report;
    const name = (message ?? receipts[0])?.name ?? 'Local or deleted message';
    return {
      title: id,
      isId: true,
      within: 'messages',
      above: html`<a href="${linkTo({ page: 'messages' })}">Messages</a> › ${untrustedText(name)}`,
      refresh: 15,
      tools: html`<div data-live="buttons">${message && outgoingButtons(context, message)}</div>`,
      body: html`<div class="stack">
        <section data-live="receipts">
          <h2 class="over">Inbox</h2>
          ${receipts.length === 0 ? html`<p class="quiet">No consumer has a receipt for it in this database.</p>` : receiptTable(context, receipts.map(withFirstLine))}
          ${receipts.some(({ finishedAt }) => finishedAt === null) && nextSteps}
        </section>
        <div class="stack" data-live="errors">${errorCards(context, report)}</div>
        <div data-live="subscribers">${subscribers.length > 0 && subscriberTable(context, subscribers)}</div>
        <section class="card" data-live="outbox">
          <h2>Outbox</h2>
          ${message === null ? html`<p>This outbox doesn’t have the message or its content: it came from another service, was local, or has been deleted.</p>` : properties(message, now)}
        </section>
        ${message && contentCard(context, message.content)}
      </div>`,
    }; // prettier-ignore
  },
};

const nextSteps = html`<p class="pager quiet"><span>The consumer tries again when the broker redelivers the message. After more than <code>maxFailures</code> failures (10 by default), it becomes a dead letter, which waits for you to replay it.</span></p>`; // prettier-ignore

/** An error's later lines often quote the content, so they need the same permission. */
function errorCards({ access }: Context, { message, receipts }: MessageReport): Content {
  const card = (error: string, heading: Content) =>
    errorCard(access.mayReadMessages ? error : error.split('\n')[0]!, heading);

  return [
    receipts.map(({ state, lastError, consumer }) => {
      return state !== 'processed' && lastError && card(lastError, html`Last error of ${untrustedText(consumer)}`);
    }),
    message?.state !== 'sent' && message?.lastError && card(message.lastError, 'Last send error'),
  ];
}

function subscriberTable(context: Context, jobs: readonly JobSnapshot[]): Html {
  return html`<h2 class="over">Subscribers</h2>
    ${table({
      caption: 'Jobs of the subscribers',
      rows: jobs,
      columns: [
        { label: 'Job', kind: 'main', cell: job => jobName(job) },
        { label: 'State', kind: 'small', cell: ({ state }) => stateBadge(state) },
        { label: 'Details', kind: 'wide', cell: job => jobSummary(job, context) },
      ],
    })}`;
}

function properties(message: NonNullable<MessageReport['message']>, now: Date): Html {
  const search = (text: string | null) =>
    text && html`<a href="${linkTo({ page: 'jobs', text })}">${untrustedText(text)}</a>`;

  return propertyList([
    ['State', outgoingState(withFirstLine(message), now)],
    ['Name', untrustedText(`${message.name}@${message.version}`)],
    ['Key', search(message.key)],
    ['Correlation ID', search(message.correlationId)],
    ['Destination', message.destination && untrustedText(message.destination)],
    ['Sends', message.sendCount],
    ['Failed attempts', message.failureCount],
    ['Created', time(message.createdAt)],
    ['Send deadline', message.sendBefore && time(message.sendBefore)],
  ]);
}

function contentCard({ access }: Context, content: string): Html {
  return access.mayReadMessages
    ? html`<section class="card" data-copy><h2>Content</h2>${jsonOf(content, 'messages show', isJson(content))}</section>`
    : html`<p class="quiet">The content and whole errors require the permission <code>mayReadMessages</code>, or <code>--read-messages</code> on the command line.</p>`; // prettier-ignore
}
