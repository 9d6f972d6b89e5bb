//go:build engines

package api_test

import (
	"testing"

	"parley/cell/celltest"
)

func TestFeatureQueries(t *testing.T) {
	celltest.OnPostgres(t,
		TestPersonalExport_AccountData,
		TestPersonalExport_HasOnlyOwnReadableMessages,
		TestPersonalExport_PagesCheckAccess,
		TestPersonalExport_IsAuditedAndLimited,
		TestErasure_IsPermanent,
		TestFiles_AnEditAttachesToABroadcastReply,
	)
}
