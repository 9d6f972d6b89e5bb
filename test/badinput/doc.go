// Package badinput tests the errors that `parley cell` reports, and the state that it leaves
// behind, when one of its external databases is unusable. Run it with `make test-engines`.
package badinput
