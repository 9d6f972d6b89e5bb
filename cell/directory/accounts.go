package directory

func accountTables() []table { return nil }
