import { defineEntity, p } from '@mikro-orm/core';
import { Migration } from '@mikro-orm/migrations';

export const Order = defineEntity({ name: 'Order', tableName: 'orders', properties: { id: p.string().primary() } });

export class CreateOrders extends Migration {
  override up(): void {
    this.addSql('create table orders (id varchar(255) primary key)');
  }
}
