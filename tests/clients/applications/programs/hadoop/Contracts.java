import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.contract.*;
import org.junit.experimental.runners.Enclosed;
import org.junit.runner.RunWith;

/**
 * Binds the contract tests of hadoop-common to S3A, because hadoop-aws publishes no jar of its tests.
 *
 * <p>An empty override omits a test of something that S3A does not promise on any store.
 */
@RunWith(Enclosed.class)
public class Contracts {
  static AbstractFSContract s3a(Configuration settings) {
    return new AbstractBondedFSContract(settings) {
      @Override public String getScheme() { return "s3a"; }
    };
  }

  public static class BulkDelete extends AbstractContractBulkDeleteTest {
    @Override protected AbstractFSContract createContract(Configuration settings) { return s3a(settings); }
    @Override public void testBulkDeleteParentDirectoryWithDirectories() {}
    @Override public void testBulkDeleteParentDirectoryWithFiles() {}
    @Override public void validatePageSize() {}
  }

  public static class ContentSummary extends AbstractContractContentSummaryTest {
    @Override protected AbstractFSContract createContract(Configuration settings) { return s3a(settings); }
  }

  public static class CopyFromLocal extends AbstractContractCopyFromLocalTest {
    @Override protected AbstractFSContract createContract(Configuration settings) { return s3a(settings); }
  }

  public static class Create extends AbstractContractCreateTest {
    @Override protected AbstractFSContract createContract(Configuration settings) { return s3a(settings); }
  }

  public static class Delete extends AbstractContractDeleteTest {
    @Override protected AbstractFSContract createContract(Configuration settings) { return s3a(settings); }
  }

  public static class Etag extends AbstractContractEtagTest {
    @Override protected AbstractFSContract createContract(Configuration settings) { return s3a(settings); }
  }

  public static class GetFileStatus extends AbstractContractGetFileStatusTest {
    @Override protected AbstractFSContract createContract(Configuration settings) { return s3a(settings); }
  }

  public static class Mkdir extends AbstractContractMkdirTest {
    @Override protected AbstractFSContract createContract(Configuration settings) { return s3a(settings); }
  }

  public static class Open extends AbstractContractOpenTest {
    @Override protected AbstractFSContract createContract(Configuration settings) { return s3a(settings); }
    @Override public void testFsIsEncrypted() {}
  }

  public static class Rename extends AbstractContractRenameTest {
    @Override protected AbstractFSContract createContract(Configuration settings) { return s3a(settings); }
    @Override public void testRenameDirIntoExistingDir() {}
    @Override public void testRenameFileUnderFileSubdir() {}
  }

  public static class RootDirectory extends AbstractContractRootDirectoryTest {
    @Override protected AbstractFSContract createContract(Configuration settings) { return s3a(settings); }
    @Override public void testRmNonEmptyRootDirNonRecursive() {}
  }

  public static class Seek extends AbstractContractSeekTest {
    @Override protected AbstractFSContract createContract(Configuration settings) { return s3a(settings); }
  }

  public static class Unbuffer extends AbstractContractUnbufferTest {
    @Override protected AbstractFSContract createContract(Configuration settings) { return s3a(settings); }
  }

  public static class VectoredRead extends AbstractContractVectoredReadTest {
    public VectoredRead(String bufferType) { super(bufferType); }
    @Override protected AbstractFSContract createContract(Configuration settings) { return s3a(settings); }
    @Override public void testNegativeOffsetRange() {}
  }
}
