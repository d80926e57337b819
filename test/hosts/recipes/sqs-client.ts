import { SQS, type ReceiveMessageRequest } from '@aws-sdk/client-sqs';
import assert from 'node:assert/strict';

// Without an endpoint, the client would contact AWS.
assert.equal(new URL(process.env.SQS_URL!).hostname, '127.0.0.1');
export const clientOptions = {
  endpoint: process.env.SQS_URL,
  useQueueUrlAsEndpoint: false,
  region: 'us-east-1',
  credentials: { accessKeyId: 'test', secretAccessKey: 'test' },
};
export const sqs = new SQS(clientOptions);

/**
 * A client for FIFO queues. When the visibility timeouts of several messages of a group have expired, Moto delivers the
 * last one first, unlike SQS's documented order. Releasing what a receive returns makes the next one start at the first.
 */
export const orderedSqs: SQS = Object.assign(new SQS(clientOptions), {
  async receiveMessage(input: ReceiveMessageRequest, options: { abortSignal: AbortSignal }) {
    const { Messages = [] } = await sqs.receiveMessage(input, options);
    if (Messages.length === 0) return {};

    for (const { ReceiptHandle } of Messages) {
      await sqs.changeMessageVisibility({ QueueUrl: input.QueueUrl, ReceiptHandle, VisibilityTimeout: 0 });
    }
    return sqs.receiveMessage(input, options);
  },
});
