// The application of workflows.ts: ordinary providers and subscribers, which know nothing of steps.
import {
  ChangeSetType,
  Collection,
  defineEntity,
  EntityManager,
  p,
  type EntityRepository,
  type EventSubscriber,
  type FlushEventArgs,
} from '@mikro-orm/core';
import { InjectEntityManager, InjectRepository } from '@mikro-orm/nestjs';
import { Injectable } from '@nestjs/common';
import { ClsServiceManager } from 'nestjs-cls';
import { CreateRequestContext, EnsureRequestContext, Transactional } from './version.js';

export const cls = ClsServiceManager.getClsService();

export class User {
  id!: string;
  changes = new Collection<Change>(this);
}

export class Account {
  id!: number;
  tenant!: string;
  name!: string;
  balance!: number;
  closings!: number;
}

export class Change {
  id!: number;
  author?: User | null;
}

/** Belongs to the second ORM. */
export class Counter {
  id!: string;
  value!: number;
}

const userSchema = defineEntity({
  class: User,
  name: 'User',
  tableName: 'users',
  properties: { id: p.string().primary(), changes: () => p.oneToMany(Change).mappedBy('author') },
});

export const accountSchema = defineEntity({
  class: Account,
  name: 'Account',
  tableName: 'accounts',
  properties: {
    id: p.integer().primary(),
    tenant: p.string(),
    name: p.string(),
    balance: p.integer(),
    closings: p.integer(),
  },
  filters: {
    tenant: {
      name: 'tenant',
      cond: (args?: { tenant?: string }) => ({ tenant: args?.tenant ?? 'main' }),
      args: false,
      default: true,
    },
  },
});

const changeSchema = defineEntity({
  class: Change,
  name: 'Change',
  tableName: 'changes',
  properties: { id: p.integer().primary(), author: () => p.manyToOne(User).nullable() },
});

export const counterSchema = defineEntity({
  class: Counter,
  name: 'Counter',
  tableName: 'counters',
  properties: { id: p.string().primary(), value: p.integer() },
});

export const entities = [userSchema, accountSchema, changeSchema];

@Injectable()
export class Bank {
  readonly cache = new Map<string, Account>();

  constructor(
    readonly em: EntityManager,
    @InjectRepository(accountSchema) readonly accounts: EntityRepository<Account>,
    @InjectEntityManager('statistics') readonly statistics: EntityManager,
  ) {}

  async credit(name: string): Promise<void> {
    (await this.accounts.findOneOrFail({ name })).balance++;
  }

  async creditAndFlush(name: string): Promise<void> {
    await this.credit(name);
    await this.em.flush();
  }

  async creditCached(name: string): Promise<void> {
    this.cache.set(name, this.cache.get(name) ?? (await this.accounts.findOneOrFail({ name })));
    this.cache.get(name)!.balance++;
  }

  async close(name: string): Promise<void> {
    const account = await this.accounts.findOneOrFail({ name });
    account.balance++;
    this.em.remove(account);
  }

  async count(id: string): Promise<void> {
    (await this.statistics.findOneOrFail(Counter, id)).value++;
  }

  @Transactional()
  async inTransaction<T>(work: () => Promise<T>): Promise<T> {
    return work();
  }

  @EnsureRequestContext()
  async inSomeContext<T>(work: () => Promise<T>): Promise<T> {
    return work();
  }

  @CreateRequestContext()
  async inNewContext<T>(work: () => Promise<T>): Promise<T> {
    return work();
  }
}

export class SoftDeletes implements EventSubscriber {
  onFlush({ uow }: FlushEventArgs): void {
    for (const changeSet of uow.getChangeSets()) {
      if (changeSet.type !== ChangeSetType.DELETE || !(changeSet.entity instanceof Account)) continue;

      changeSet.type = ChangeSetType.UPDATE;
      changeSet.entity.closings++;
      uow.recomputeSingleChangeSet(changeSet.entity);
    }
  }
}

/** Records each change of an account, if the context has a user or a user's id. */
export class Audit implements EventSubscriber {
  onFlush({ em, uow }: FlushEventArgs): void {
    const author = cls.get<User | string | undefined>('user');
    if (author === undefined) return;

    for (const { entity } of uow.getChangeSets()) {
      if (entity instanceof Account) uow.computeChangeSet(em.create(Change, { author } as Change));
    }
  }
}
