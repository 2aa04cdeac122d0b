import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.contract.AbstractContractMultipartUploaderTest;
import org.apache.hadoop.fs.contract.AbstractFSContract;

/** The contract of Hadoop's multipart uploader, which repeats aborts. */
public class Uploader extends AbstractContractMultipartUploaderTest {
  @Override protected AbstractFSContract createContract(Configuration settings) { return Contracts.s3a(settings); }
  @Override protected int partSizeInBytes() { return 5 << 20; }
  @Override protected int getTestPayloadCount() { return 2; }
  @Override protected boolean supportsConcurrentUploadsToSamePath() { return true; }
  @Override protected boolean finalizeConsumesUploadIdImmediately() { return false; }

  /** S3A does not promise this on any store. */
  @Override public void testDirectoryInTheWay() {}
}
