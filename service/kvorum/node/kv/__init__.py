"""Operations on keys for a caller: reads, writes, transactions, locks and watches."""
