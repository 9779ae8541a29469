// Package records answers questions from the records in a Goal's migration folder, and opens no store:
//
//   - How far has the promotion come? That decides the direction of the steps.
//   - What did this runtime root last do in a PostgreSQL database? The root stays the Goal's owner there after the
//     migration has been closed, and after the Goal has used other databases.
//   - Which PostgreSQL servers has the owner given up as lost?
//   - Where does the rollback of a migration lead?
//   - Is this runtime root a copy that adopt --detach has made independent?
package records
