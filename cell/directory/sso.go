package directory

func ssoTables() []table { return nil }
