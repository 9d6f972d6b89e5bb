package directory

func botEventTables() []table { return nil }
