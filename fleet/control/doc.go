// Package control implements the operators' commands on a fleet's plans, and the server loop that releases waves.
// Each command is validated, refused with a reason if necessary, and logged with the role that gave it. It moves
// no Goal: agents do that, once Run has released a wave.
package control
