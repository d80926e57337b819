<template>
  <figure
    role="img"
    aria-label="One transaction commits a message's receipt, your rows, a job and an outbox message. Then a worker runs the job, and a relay publishes the message."
  >
    <div>A message arrives<br />↓</div>
    <div class="pairs transaction">
      <strong>One transaction</strong>
      <span>Inbox receipt</span>
      <span>Your rows</span>
      <span>Job</span>
      <span>Outbox message</span>
    </div>
    <div class="pairs">
      <div>↓<br />A worker runs it</div>
      <div>↓<br />A relay publishes it</div>
    </div>
  </figure>
</template>

<style scoped>
figure {
  width: min(100%, 400px);
  margin: auto;
  color: var(--vp-c-text-2);
  font-size: 15px;
  text-align: center;
}

.pairs {
  display: grid;
  grid-template-columns: 1fr 1fr;
  gap: 12px;
  padding: 0 16px;
}

.transaction {
  margin: 6px 0;
  padding: 16px;
  border: 2px solid var(--vp-c-brand-1);
  border-radius: 14px;
  background: var(--vp-c-brand-soft);
}

strong {
  grid-column: span 2;
  color: var(--vp-c-brand-1);
}

span {
  padding: 14px 4px;
  border-radius: 8px;
  background: var(--vp-c-bg);
  color: var(--vp-c-text-1);
  font-weight: 500;
}
</style>
