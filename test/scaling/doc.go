// Package scaling checks that an operation costs what its result costs. It runs every route, workspace command and background
// job in a small and in a large, skewed workspace, and compares what the stores read.
package scaling
