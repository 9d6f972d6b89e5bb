package placement

import (
	"fmt"
	"slices"
)

// The protections that a workspace has because of its cell's configuration. Cells report these names, so they must not change.
const (
	Backups          = "backups"
	FileStorage      = "files"
	Mail             = "mail"
	APNs             = "apns"
	FCM              = "fcm"
	EncryptedSecrets = "encrypted_secrets"
)

// LostProtections describes what a workspace would lose by a move between two cells, each with its remedy. A protection
// that either cell does not report is not lost.
func LostProtections(from, to Cell) (lost []string) {
	for _, p := range []struct{ name, text string }{
		{Backups, "backups: cell %s makes no continuous backups (set backup.to there)"},
		{FileStorage, "files: cell %s has no file storage, so uploads fail and a workspace with files cannot move (set files.s3 there)"},
		{Mail, "mail: cell %s sends no digests, invitations or password resets (set notifications.email there)"},
		{APNs, "push: cell %s sends no notifications through APNs (set notifications.push.apns there)"},
		{FCM, "push: cell %s sends no notifications through FCM (set notifications.push.fcm there)"},
		{EncryptedSecrets, "keys: cell %s stores secrets unencrypted (set secrets.key_file there)"},
	} {
		if has, reported := to.Protections[p.name]; from.Protections[p.name] && reported && !has {
			lost = append(lost, fmt.Sprintf(p.text, to.ID))
		}
	}
	return lost
}

// protections rejects a cell in which the workspace would lose a protection or its standby. Only rebalancing applies
// this rule, because an operator can accept the loss for other moves.
func protections(s State, r Request, c Cell) (reasons []string) {
	for _, lost := range LostProtections(s.cell(r.Primary), c) {
		reasons = append(reasons, "the workspace would lose "+lost)
	}
	if r.Standby != "" && slices.Contains(c.Unreachable, r.Standby) {
		reasons = append(reasons, fmt.Sprintf("it cannot replicate to the workspace's standby in cell %s", r.Standby))
	}
	return reasons
}

// zoneSpread rejects a cell that is less well separated from the workspace's standby than its present one. Only
// rebalancing applies this rule.
func zoneSpread(s State, r Request, c Cell) []string {
	if r.Standby == "" || r.Standby == c.ID {
		return nil
	}
	if standby := s.cell(r.Standby); zoneSeparation(c, standby) < zoneSeparation(s.cell(r.Primary), standby) {
		return []string{fmt.Sprintf("it may share a zone with the workspace's standby in cell %s", r.Standby)}
	}
	return nil
}

// weakensStandby returns the reasons why a standby would protect its primary less well after a move between two cells.
func weakensStandby(primary, from, to Cell) (reasons []string) {
	for _, lost := range LostProtections(from, to) {
		reasons = append(reasons, "after a failover, the workspace would lose "+lost)
	}
	if slices.Contains(to.Unreachable, primary.ID) {
		reasons = append(reasons, fmt.Sprintf("it cannot reach the workspace's primary in cell %s", primary.ID))
	}
	if zoneSeparation(primary, to) < zoneSeparation(primary, from) {
		reasons = append(reasons, fmt.Sprintf("it may share a zone with the workspace's primary in cell %s", primary.ID))
	}
	return reasons
}

// zoneSeparation ranks two cells by how unlikely the loss of one zone is to take both.
func zoneSeparation(a, b Cell) separation { return min(a.separationFrom(b), b.separationFrom(a)) }
