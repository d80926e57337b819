import { Entity, PrimaryKey, Property } from '@mikro-orm/decorators/legacy';

@Entity({ tableName: 'orders' })
export class Order {
  @PrimaryKey()
  id!: string;

  /** In cents. */
  @Property()
  amount!: number;

  @Property({ type: 'string' })
  state: 'open' | 'paid' = 'open';
}

/** A nightly sales total. */
@Entity()
export class Report {
  @PrimaryKey()
  id!: number;

  @Property()
  amount!: number;
}
