import { defineEntity, p } from '@mikro-orm/core';
import { Migration } from '@mikro-orm/migrations';

/** The business entity: a requested report about a source, which the platform generates. */
export class Report {
  /** The operation id: 32 lower-case hex digits, chosen and stored by the requester. */
  id: string;
  source: string;
  /** The platform's task id. Null until it is confirmed, although the task may already exist. */
  taskId: string | null = null;
  /** Null until the result is confirmed. */
  result: string | null = null;

  constructor(id: string, source: string) {
    this.id = id;
    this.source = source;
  }
}

export const reportEntity = defineEntity<Report>({
  class: Report,
  name: 'Report',
  tableName: 'report',
  properties: {
    id: p.string().primary(),
    source: p.text(),
    taskId: p.string().nullable().unique(),
    result: p.text().nullable(),
  },
});

export class CreateReport extends Migration {
  override up(): void {
    this.addSql(
      'create table report (id varchar(255) primary key, source text not null, task_id varchar(255) unique, result text)',
    );
  }

  override down(): void {
    this.addSql('drop table report');
  }
}
