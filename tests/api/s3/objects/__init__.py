"""Operations on single objects and on multipart uploads."""
