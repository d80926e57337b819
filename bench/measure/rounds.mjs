/**
 * Plays rounds while `isWanted(played)`, and returns each side's figures as `{ figure: [one value per round] }`.
 *
 * A machine's speed drifts within seconds, so all sides take one of the `turns` before any takes the next. Their order
 * is reversed in every other round, so that a steady drift favors none.
 */
export async function playRounds(sides, turns, isWanted) {
  const players = sides.map(side => ({ side, series: {} }));

  for (let round = 0; isWanted(round); round++) {
    for (const turn of turns) {
      for (const { side, series } of round % 2 === 0 ? players : players.toReversed()) {
        for (const [figure, value] of Object.entries(await turn(side))) (series[figure] ??= []).push(value);
      }
    }
  }
  return players.map(({ series }) => series);
}

export function pairedRatios(dividends, divisors) {
  return dividends.map((value, round) => value / divisors[round]);
}
