// Package workload simulates agents' activity on a Goal, reproducibly from a seed.
//
// A [Crew] of agents claims, renews, releases, completes, transfers, creates and archives Todos, and
// repeats operations. This package only chooses the commands; package coordination applies them. [Begin]
// creates the Goal for a crew in an empty store.
//
//	e, err := crew.Next(ctx, "agent-a") // the agent's next operation
//	result, err := crew.Do(ctx, e)      // a refusal is a result; after an error, retry
//
// A crew can run for weeks, because it removes archived Todos to keep the head at a constant size.
package workload
