// Package control validates and runs the operators' commands on a fleet's plans, and releases waves. Each command is
// logged with the role that gave it. Only agents move Goals.
package control
