// Package e2e contains end-to-end tests of the parley binary. Run them with `make walk`.
package e2e
